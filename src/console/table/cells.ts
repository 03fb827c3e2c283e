import { consoleLimits } from '../../shared/config/console.ts';
import { jsonFault } from '../ui/format.ts';

export interface Cell {
  readonly kind: 'text' | 'number' | 'boolean' | 'null' | 'nested';
  readonly text: string;
}

export type Fields = ReadonlyMap<string, Cell>;

/**
 * The top-level fields of a JSON object; null for any other text. It cuts the text itself, because
 * `JSON.parse` would round a long id, and reorder names that are numbers.
 */
export function fieldsOf(json: string): Fields | null {
  if (!/^\s*\{\s*"/.test(json) || jsonFault(json) !== null) return null;
  const fields = new Map<string, Cell>();
  let [depth, start, name] = [0, json.indexOf('{') + 1, ''];
  let isInText = false;
  for (const { 0: token, index } of json.matchAll(/\\.|["[\]{},:]/g)) {
    if (token === '"') isInText = !isInText;
    if (isInText) continue;
    if (depth === 1 && ':,}'.includes(token)) {
      const piece = json.slice(start, index).trim();
      if (token === ':') name = JSON.parse(piece);
      else fields.set(name, cellOf(piece));
      // One more than the table draws tells it that there are further fields.
      if (fields.size > consoleLimits.columnsMax) break;
      start = index + 1;
    }
    if ('[{'.includes(token)) depth++;
    if (']}'.includes(token)) depth--;
  }
  return fields;
}

function cellOf(json: string): Cell {
  if (json.startsWith('"')) return { kind: 'text', text: clipped(JSON.parse(json)) };
  const text = clipped(json);
  if (json === 'null') return { kind: 'null', text };
  if (json === 'true' || json === 'false') return { kind: 'boolean', text };
  return { kind: /^[[{]/.test(json) ? 'nested' : 'number', text };
}

export function clipped(text: string): string {
  const most = consoleLimits.cellCharactersMax;
  return text.length > most ? `${text.slice(0, most).replace(/\p{Cs}$/u, '')}…` : text;
}

export interface Column {
  readonly name: string;
  readonly kind: Cell['kind'] | 'mixed';
}

/** In the order in which the rows first have them. A null does not make a column mixed. */
export function columnsOf(rows: readonly Fields[]): Column[] {
  const kinds = new Map<string, Column['kind']>();
  for (const [name, { kind }] of rows.flatMap((fields) => [...fields])) {
    const known = kinds.get(name) ?? 'null';
    if (known === 'null') kinds.set(name, kind);
    else if (kind !== known && kind !== 'null') kinds.set(name, 'mixed');
  }
  return Array.from(kinds, ([name, kind]) => ({ name, kind }));
}
