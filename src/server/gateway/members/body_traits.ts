import type { LockRequest } from '../../../shared/api/gen/lock_pb.ts';
import { decodeJson } from '../../../shared/api/json/json.ts';
import { skipBlanks } from '../../../shared/api/json/scan.ts';

/**
 * What the gateway must know about a body to route it. The member decodes the body, so the gateway
 * reads only the names of its fields, at any depth, and whether they are set.
 */
export interface BodyTraits {
  /** A read, or a part of a transaction, needs no read index. */
  readonly isSerializable: boolean;
  /** The response has previous values or those of a transaction's reads, and so may be large. */
  readonly asksForValues: boolean;
  /** A branch of the transaction writes. */
  readonly writes: boolean;
  /** It names more than one key, and so may take long. */
  readonly hasRange: boolean;
  /** It has fields that etcd does not know: see text_fields.ts. */
  readonly hasText: boolean;
}

const TRAITS: ReadonlyMap<string, keyof BodyTraits> = new Map([
  ['serializable', 'isSerializable'],
  ['prev_kv', 'asksForValues'],
  ['prevKv', 'asksForValues'],
  ['request_range', 'asksForValues'],
  ['requestRange', 'asksForValues'],
  ['request_put', 'writes'],
  ['requestPut', 'writes'],
  ['request_delete_range', 'writes'],
  ['requestDeleteRange', 'writes'],
  ['request_increment', 'writes'],
  ['requestIncrement', 'writes'],
  ['range_end', 'hasRange'],
  ['rangeEnd', 'hasRange'],
  ['prefix', 'hasText'],
]);

/** Classifies any text in one pass. The member refuses invalid JSON, whatever its traits. */
export function traitsOf(body: string): BodyTraits {
  const traits = {
    isSerializable: false,
    asksForValues: false,
    writes: false,
    hasRange: false,
    hasText: false,
  };
  for (let start = body.indexOf('"'); start >= 0; ) {
    const end = stringEnd(body, start);
    const colon = skipBlanks(body, end);
    if (body[colon] === ':' && isSet(body, skipBlanks(body, colon + 1))) {
      const name = unquoted(body.slice(start, end));
      const trait = name.endsWith('_utf8') || name.endsWith('Utf8') ? 'hasText' : TRAITS.get(name);
      if (trait) traits[trait] = true;
    }
    start = body.indexOf('"', end);
  }
  return traits;
}

/** Of a waiter at a lock. A campaign has the same field. */
export function namesLease(body: string): boolean {
  try {
    return (decodeJson({ typeName: 'v3lockpb.LockRequest' }, body) as LockRequest).lease !== 0n;
  } catch {
    return false;
  }
}

/** The position after the string that begins at `start`, or the end of the text. */
function stringEnd(text: string, start: number): number {
  for (let quote = text.indexOf('"', start + 1); quote >= 0; quote = text.indexOf('"', quote + 1)) {
    let backslashes = 0;
    while (text[quote - 1 - backslashes] === '\\') backslashes++;
    if (backslashes % 2 === 0) return quote + 1;
  }
  return text.length;
}

function isSet(text: string, at: number): boolean {
  return !text.startsWith('false', at) && !text.startsWith('null', at);
}

function unquoted(literal: string): string {
  if (!literal.includes('\\')) return literal.slice(1, -1);
  try {
    return JSON.parse(literal);
  } catch {
    return '';
  }
}
