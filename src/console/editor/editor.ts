import { defaultKeymap, history, historyKeymap, indentWithTab } from '@codemirror/commands';
import { json } from '@codemirror/lang-json';
import { yaml } from '@codemirror/lang-yaml';
import {
  bracketMatching,
  HighlightStyle,
  indentOnInput,
  syntaxHighlighting,
} from '@codemirror/language';
import { MergeView } from '@codemirror/merge';
import { EditorState, type Extension } from '@codemirror/state';
import { drawSelection, EditorView, keymap, lineNumbers } from '@codemirror/view';
import { tags } from '@lezer/highlight';

/**
 * The text editor, in a chunk of its own. It is in a shadow root, because there it adds its styles
 * as constructed sheets, which the content security policy allows.
 */

export interface TextEditor {
  text(): string;
  /** Replaces the text that can be edited. The user can undo it. */
  replace(text: string): void;
  focus(): void;
  destroy(): void;
}

export interface EditOptions {
  readonly text: string;
  readonly label: string;
  readonly save: () => void;
  readonly changed: () => void;
}

export function editText(
  host: HTMLElement,
  { text, label, save, changed }: EditOptions,
): TextEditor {
  const root = rootOf(host);
  const view = new EditorView({
    parent: root,
    root,
    state: EditorState.create({
      doc: text,
      extensions: [...editing(text, label), onSave(save), onChange(changed)],
    }),
  });
  return {
    text: () => view.state.doc.toString(),
    replace: (text) => replaceText(view, text),
    focus: () => view.focus(),
    destroy: () => view.destroy(),
  };
}

export interface CompareOptions {
  readonly before: string;
  readonly after: string;
  readonly labels: readonly [before: string, after: string];
  /** Absent: the user cannot change the second text. */
  readonly changed?: () => void;
  readonly save?: () => void;
}

/** Shows two texts side by side, with their differences. */
export function compareTexts(host: HTMLElement, options: CompareOptions): TextEditor {
  const { before, after, labels, changed, save = () => {} } = options;
  const root = rootOf(host);
  const reading = (text: string, label: string): Extension[] => [
    ...common(text, label),
    EditorState.readOnly.of(true),
    EditorView.editable.of(false),
  ];
  const view = new MergeView({
    parent: root,
    root,
    a: { doc: before, extensions: reading(before, labels[0]) },
    b: {
      doc: after,
      extensions: changed
        ? [...editing(after, labels[1]), onSave(save), onChange(changed)]
        : reading(after, labels[1]),
    },
    collapseUnchanged: { margin: 3, minSize: 6 },
    ...(changed && { revertControls: 'a-to-b' as const }),
  });
  return {
    text: () => view.b.state.doc.toString(),
    replace: (text) => replaceText(view.b, text),
    focus: () => view.b.focus(),
    destroy: () => view.destroy(),
  };
}

function replaceText(view: EditorView, text: string): void {
  view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: text } });
  view.focus();
}

function rootOf(host: HTMLElement): ShadowRoot {
  const root = host.shadowRoot ?? host.attachShadow({ mode: 'open' });
  root.replaceChildren();
  return root;
}

/** The browser would save the page. */
function onSave(save: () => void): Extension {
  const run = (): true => {
    save();
    return true;
  };
  return keymap.of([{ key: 'Mod-s', preventDefault: true, run }]);
}

function onChange(changed: () => void): Extension {
  return EditorView.updateListener.of(({ docChanged }) => {
    if (docChanged) changed();
  });
}

function editing(text: string, label: string): Extension[] {
  return [
    ...common(text, label),
    history(),
    drawSelection(),
    indentOnInput(),
    bracketMatching(),
    keymap.of([...defaultKeymap, ...historyKeymap, indentWithTab]),
  ];
}

function common(text: string, label: string): Extension[] {
  return [
    lineNumbers(),
    EditorView.lineWrapping,
    EditorView.contentAttributes.of({ 'aria-label': label }),
    languageOf(text),
    syntaxHighlighting(colors),
    theme,
  ];
}

function languageOf(text: string): Extension {
  if (/^\s*[[{]/.test(text)) return json();
  return /^[\w.-]+:(\s|$)/m.test(text) ? yaml() : [];
}

/** The colours of the page, which has a light and a dark theme. */
const colors = HighlightStyle.define([
  { tag: [tags.string, tags.special(tags.string)], color: 'var(--string)' },
  { tag: [tags.number, tags.bool, tags.null, tags.keyword], color: 'var(--literal)' },
  { tag: [tags.propertyName, tags.definition(tags.propertyName)], color: 'var(--name)' },
  { tag: tags.comment, color: 'var(--muted)' },
]);

const theme = EditorView.theme({
  '&': {
    color: 'var(--text)',
    backgroundColor: 'var(--field)',
    fontSize: '13px',
    minHeight: '158px',
  },
  '&.cm-focused': { outline: '2px solid var(--accent)', outlineOffset: '-1px' },
  '.cm-content, .cm-gutters': { fontFamily: 'var(--mono)' },
  '.cm-content': { caretColor: 'var(--text)' },
  '.cm-cursor': { borderLeftColor: 'var(--text)' },
  '.cm-gutters': { color: 'var(--muted)', backgroundColor: 'transparent', border: 'none' },
  '.cm-selectionBackground, &.cm-focused .cm-selectionBackground': {
    backgroundColor: 'var(--selection) !important',
  },
  // Chromium copies the background of replaced text to an inline style, which the policy blocks.
  '&.cm-focused .cm-matchingBracket, &.cm-focused .cm-nonmatchingBracket': {
    backgroundColor: 'transparent',
    outline: '1px solid var(--accent)',
  },
  '&.cm-focused .cm-nonmatchingBracket': { outlineStyle: 'dashed' },
  '.cm-collapsedLines': { color: 'var(--muted)', background: 'var(--raised)' },
});
