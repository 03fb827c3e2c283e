import { Base64Error, decodeBase64, encodeBase64 } from '../../../shared/api/base64.ts';
import { prefixRequest } from '../../../shared/api/key_prefix.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { Parameters } from '../http/parameters.ts';

/** Fields of create_request that keep their names in the query. */
const NUMBERS = ['start_revision', 'watch_id'] as const;
const FLAGS = ['progress_notify', 'prev_kv', 'fragment', 'with_deadlines'] as const;
const FILTERS = ['NOPUT', 'NODELETE'];

const KNOWN: ReadonlySet<string> = new Set([
  ...['key', 'key_utf8', 'range_end', 'range_end_utf8', 'prefix', 'filters', 'utf8'],
  // Replacements for a missing EventSource cannot set a header.
  'lastEventId',
  // See pageContext.
  'access_token',
  ...NUMBERS,
  ...FLAGS,
]);

/**
 * Builds the request for a watch from the query of a web page. The parameters have the names of the
 * fields in create_request. In addition, `key_utf8` and `range_end_utf8` are plain text instead of
 * base64, and `prefix=true` selects all keys that begin with the key. An EventSource does not show
 * error responses to its page, so misspelt and malformed parameters are rejected.
 * @param lastEventId the last event that the page's EventSource received before its connection was
 * lost
 * @throws EtcdError that names the parameter
 */
export function watchRequestOf(query: string, lastEventId: string | null): string {
  const parameters = new Parameters(query);
  parameters.allow(KNOWN, 'filters');
  const create: Record<string, unknown> = {
    ...rangeOf(parameters),
    filters: filtersOf(parameters),
  };
  for (const name of NUMBERS) {
    const number = parameters.integer(name);
    if (number !== null) create[name] = String(number);
  }
  for (const name of FLAGS) create[name] = parameters.flag(name);
  const seen = parameters.integer('lastEventId');
  const last = lastEventId !== null && /^\d{1,18}$/.test(lastEventId) ? BigInt(lastEventId) : seen;
  if (last !== null) create['start_revision'] = String(last + 1n);
  return JSON.stringify({ create_request: create });
}

function rangeOf(parameters: Parameters): { readonly key: string; readonly range_end: string } {
  const key = bytesOf(parameters, 'key') ?? new Uint8Array(0);
  const end = bytesOf(parameters, 'range_end');
  const isPrefix = parameters.flag('prefix');
  if (isPrefix && end !== null) throw parameters.twice('range_end', 'prefix');
  const range = isPrefix ? prefixRequest(key) : { key, rangeEnd: end ?? new Uint8Array(0) };
  return { key: encodeBase64(range.key), range_end: encodeBase64(range.rangeEnd) };
}

function filtersOf(parameters: Parameters): readonly string[] {
  const filters = parameters.all('filters');
  const unknown = filters.find((filter) => !FILTERS.includes(filter));
  if (unknown === undefined) return filters;
  throw parameters.refusal('filters', `must be ${FILTERS.join(' or ')}, not "${unknown}"`);
}

/** Null if the field is present neither as base64 nor as text. */
function bytesOf(parameters: Parameters, name: string): Uint8Array | null {
  const base64 = parameters.text(name);
  const text = parameters.text(`${name}_utf8`);
  if (text !== null && base64 !== null) throw parameters.twice(name, `${name}_utf8`);
  if (text !== null) return utf8(text);
  if (base64 === null) return null;
  try {
    // Query parsing turned unescaped plus signs into spaces.
    return decodeBase64(base64.replaceAll(' ', '+'));
  } catch (error) {
    if (error instanceof Base64Error) throw parameters.refusal(name, `has ${error.message}`);
    throw error;
  }
}
