/** Turns a record into the JSON that a write stores. */
import { ID_BYTES_MAX } from '../../shared/config/records.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import type { Definition } from './collection.ts';
import { stripped } from './probe.ts';
import type { Path } from './tree.ts';
import { checked, decode, isMissing, jsonOf, type NewVersion } from './version.ts';

/**
 * The index keys come from the JSON, as they will for each reader.
 * @param spared the stored values that an update keeps, known or not @throws EtcdValueError
 */
export async function encode(
  of: Definition,
  id: string,
  record: unknown,
  spared: readonly Path[] = [],
): Promise<NewVersion> {
  if (id === '' || utf8(id).length > ID_BYTES_MAX) {
    throw new TypeError(`an id must have 1 to ${ID_BYTES_MAX} bytes`);
  }
  let text = checked(of, id, 'not JSON', () => jsonOf(record));
  if (of.stripUnknown && text) text = jsonOf(await stripped(of, id, JSON.parse(text), spared));
  const given = { ...(await decode(of, id, text)), text };
  if (given.error) throw given.error;
  const version = of.validator ? await withDefaults(of, id, given).catch(() => given) : given;
  const expiry = checked(of, id, 'no deadline', () => {
    const time = of.expiresAt?.(version.value);
    if (isMissing(time)) return 0n;
    const ms = new Date(time).getTime();
    if (ms > 0) return ms;
    throw new TypeError(`expiresAt is ${time}: it must be a date, or milliseconds since 1970`);
  });
  return { ...version, expiry };
}

/**
 * Adds the fields that the validator has filled in, unless that changes its output. A default such
 * as the present time would otherwise differ at each read, and never match its index key.
 * @throws TypeError if the output has no JSON
 */
async function withDefaults(of: Definition, id: string, given: Omit<NewVersion, 'expiry'>) {
  const output = JSON.stringify(given.value);
  const text = JSON.stringify(filled(JSON.parse(given.text), JSON.parse(output)));
  if (text === given.text) return given;
  const version = await decode(of, id, text);
  return !version.error && JSON.stringify(version.value) === output ? { ...version, text } : given;
}

const isObject = (value: unknown): value is Record<string, unknown> => value === Object(value);

function filled(input: unknown, output: unknown): unknown {
  if (!isObject(input) || !isObject(output)) return input;
  if (Array.isArray(input)) return input.map((item, at) => filled(item, output[at]));
  const fields = Object.entries({ ...input, ...output, ...input });
  return Object.fromEntries(fields.map(([name, value]) => [name, filled(value, output[name])]));
}
