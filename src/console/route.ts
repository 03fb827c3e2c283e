import { signal } from '@preact/signals';
import { concatBytes, EMPTY_BYTES, textOf, utf8 } from '../shared/lib/bytes.ts';
import { SCREENS, type ScreenName } from './screens.ts';

/** The part of the URL behind `#`, so that a link leads to a key, and the server never sees it. */

export interface Route {
  readonly screen: ScreenName;
  /** Keys and other values by name. Keys are bytes, which need not be text. */
  readonly params: Readonly<Record<string, Uint8Array>>;
}

export const route = signal<Route>(parseRoute(location.hash));

window.addEventListener('hashchange', () => {
  route.value = parseRoute(location.hash);
});

/** The link to a screen. Undefined parameters are left out. */
export function linkTo(
  screen: ScreenName,
  params: Readonly<Record<string, Uint8Array | string | number | undefined>> = {},
): string {
  const parts = Object.entries(params).flatMap(([name, value]) => {
    if (value === undefined) return [];
    const bytes = value instanceof Uint8Array ? value : utf8(String(value));
    return [`${name}=${encodeBytes(bytes)}`];
  });
  return `#/${screen}${parts.length > 0 ? `?${parts.join('&')}` : ''}`;
}

export function goTo(...target: Parameters<typeof linkTo>): void {
  location.hash = linkTo(...target);
}

/** As `goTo`, but without a new entry in the browser's history. */
export function replaceWith(...target: Parameters<typeof linkTo>): void {
  history.replaceState(null, '', linkTo(...target));
  route.value = parseRoute(location.hash);
}

/** A parameter as text; undefined if the URL does not have it. */
export function textParam(name: string): string | undefined {
  const bytes = route.value.params[name];
  return bytes && textOf(bytes);
}

export function parseRoute(hash: string): Route {
  const [, name = '', query = ''] = /^#\/(\w*)(?:\?(.*))?$/.exec(hash) ?? [];
  const screen = SCREENS.find((known) => known === name) ?? 'keys';
  const pairs = query.split('&').flatMap((part) => {
    const at = part.indexOf('=');
    return at < 0 ? [] : [[part.slice(0, at), decodeBytes(part.slice(at + 1))] as const];
  });
  return { screen, params: Object.fromEntries(pairs) };
}

const PLAIN = /^[\w.~/:@,-]$/;

function encodeBytes(bytes: Uint8Array): string {
  let text = '';
  for (const byte of bytes) {
    const character = String.fromCharCode(byte);
    text += PLAIN.test(character) ? character : `%${byte.toString(16).padStart(2, '0')}`;
  }
  return text;
}

function decodeBytes(text: string): Uint8Array {
  const parts = text.match(/%[\da-f]{2}|[^%]+|%/gi) ?? [];
  if (parts.length === 0) return EMPTY_BYTES;
  return concatBytes(
    parts.map((part) =>
      /^%[\da-f]{2}$/i.test(part) ? Uint8Array.of(Number.parseInt(part.slice(1), 16)) : utf8(part),
    ),
  );
}
