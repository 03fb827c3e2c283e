import type { messages } from '../../client/index.ts';
import { endOfPrefix } from '../../client/key_space.ts';
import { badArguments, Exit, Failure } from '../failure.ts';
import { type Parsed, wholeNumber } from '../parsed.ts';
import type { ClientFlag } from '../spelling.ts';
import { argumentBytes } from './go_text.ts';

/** Requests about keys, from the arguments of a command or of a line of a transaction. */

export const GET_FLAGS: readonly ClientFlag[] = [
  { flag: 'prefix', meaning: 'All keys with the prefix' },
  { flag: 'from-key', meaning: 'All keys from this one on' },
  { flag: 'rev', value: '<revision>', meaning: 'As of this revision' },
  { flag: 'limit', value: '<count>', meaning: 'At most so many keys' },
  { flag: 'sort-by', value: '<field>', meaning: 'CREATE, KEY, MODIFY, VALUE or VERSION' },
  { flag: 'order', value: '<order>', meaning: 'ASCEND or DESCEND' },
  {
    flag: 'consistency',
    value: '<letter>',
    meaning: 'l: linearizable, s: serializable, faster but perhaps stale',
    fallback: 'l',
  },
  { flag: 'min-mod-rev', value: '<revision>', meaning: 'Only keys last changed then or later' },
  { flag: 'max-mod-rev', value: '<revision>', meaning: 'Only keys last changed then or earlier' },
  { flag: 'min-create-rev', value: '<revision>', meaning: 'Only keys created then or later' },
  { flag: 'max-create-rev', value: '<revision>', meaning: 'Only keys created then or earlier' },
  { flag: 'keys-only', meaning: 'Without values' },
  { flag: 'count-only', meaning: 'Only the number of keys' },
  { flag: 'print-value-only', meaning: 'Without keys' },
];

export const PUT_FLAGS: readonly ClientFlag[] = [
  { flag: 'lease', value: '<id>', meaning: 'Attach the key to this lease (hexadecimal)' },
  { flag: 'prev-kv', meaning: 'Print the previous key and value' },
  { flag: 'ignore-value', meaning: 'Keep the value' },
  { flag: 'ignore-lease', meaning: 'Keep the lease' },
];

export const DEL_FLAGS: readonly ClientFlag[] = [
  { flag: 'prefix', meaning: 'All keys with the prefix' },
  { flag: 'from-key', meaning: 'All keys from this one on' },
  { flag: 'prev-kv', meaning: 'Print the deleted keys and values' },
];

/** The range end for all keys from the first one on. */
const OPEN_END = Uint8Array.of(0);

/** The keys that `key [range_end]`, `--prefix` or `--from-key` select. @throws Failure */
export function selectedKeys({ line, args }: Parsed): {
  readonly key: Uint8Array;
  readonly rangeEnd?: Uint8Array;
} {
  const [isPrefix, isFrom] = [line.isOn('prefix'), line.isOn('from-key')];
  if (isPrefix && isFrom) {
    throw badArguments('`--prefix` and `--from-key` cannot be set at the same time, choose one');
  }
  const key = argumentBytes(args[0] ?? '');
  if (args.length > 1) {
    if (isPrefix || isFrom) {
      const text = 'too many arguments, only accept one argument when `--prefix` or `--from-key`';
      throw badArguments(`${text} is set`);
    }
    return { key, rangeEnd: argumentBytes(args[1] ?? '') };
  }
  if (!isPrefix && !isFrom) return { key };
  const isAll = key.length === 0;
  if (isAll) return { key: OPEN_END, rangeEnd: OPEN_END };
  return { key, rangeEnd: isPrefix ? endOfPrefix(key) : OPEN_END };
}

const SORT_TARGETS: Readonly<Record<string, messages.RangeRequestSortTarget>> = {
  CREATE: 'CREATE',
  KEY: 'KEY',
  MODIFY: 'MOD',
  VALUE: 'VALUE',
  VERSION: 'VERSION',
};

/** The value of a flag by its name in capitals. @throws Failure with etcdctl's message */
function chosen<T>({ line }: Parsed, flag: string, all: Readonly<Record<string, T>>, what: string) {
  const text = line.optional(flag, (given) => given);
  if (text === null) return undefined;
  const found = all[text.toUpperCase()];
  if (found !== undefined) return found;
  throw new Failure(`${what} ${text}: --${flag} is ${Object.keys(all).join(', ')}`, Exit.format);
}

/** @throws Failure */
export function getRequest(parsed: Parsed): Partial<messages.RangeRequest> {
  const { line, args } = parsed;
  if (args.length === 0 || args.length > 2) {
    throw badArguments(
      'get command needs one argument as key and an optional argument as range_end',
    );
  }
  const consistency = line.value('consistency', (text) => text);
  if (!['l', 's'].includes(consistency)) {
    throw new Failure(`unknown consistency flag "${consistency}"`, Exit.format);
  }
  const orders = { ASCEND: 'ASCEND', DESCEND: 'DESCEND' } as const;
  const sortOrder = chosen(parsed, 'order', orders, 'bad sort order');
  const sortTarget = chosen(parsed, 'sort-by', SORT_TARGETS, 'bad sort target');
  return {
    ...selectedKeys(parsed),
    revision: wholeNumber(parsed, 'rev'),
    limit: wholeNumber(parsed, 'limit'),
    minModRevision: wholeNumber(parsed, 'min-mod-rev'),
    maxModRevision: wholeNumber(parsed, 'max-mod-rev'),
    minCreateRevision: wholeNumber(parsed, 'min-create-rev'),
    maxCreateRevision: wholeNumber(parsed, 'max-create-rev'),
    serializable: consistency === 's',
    keysOnly: line.isOn('keys-only'),
    countOnly: line.isOn('count-only'),
    ...(sortTarget !== undefined && { sortTarget, sortOrder: sortOrder ?? 'ASCEND' }),
    ...(sortTarget === undefined && sortOrder !== undefined && { sortOrder }),
  };
}

/** @param readValue reads the value that is no argument @throws Failure */
export async function putRequest(
  parsed: Parsed,
  readValue: () => Promise<Uint8Array>,
): Promise<Partial<messages.PutRequest>> {
  const { line, args } = parsed;
  const [key, value] = args;
  const ignoreValue = line.isOn('ignore-value');
  if (ignoreValue && args.length > 1) {
    throw badArguments("put command needs only 1 argument when 'ignore-value' is set");
  }
  const wanted = 'put command needs 1 argument and input from stdin or 2 arguments';
  if (key === undefined || args.length > 2) throw badArguments(wanted);
  const lease = line.optional('lease', (text) => text);
  const request = {
    key: argumentBytes(key),
    lease: lease === null ? 0n : hexId(lease, 'bad lease ID'),
    prevKv: line.isOn('prev-kv'),
    ignoreValue,
    ignoreLease: line.isOn('ignore-lease'),
  };
  if (ignoreValue) return request;
  const bytes = value === undefined ? await readValue() : argumentBytes(value);
  if (value === undefined && bytes.length === 0) throw badArguments(wanted);
  return { ...request, value: bytes };
}

/** @throws Failure */
export function delRequest(parsed: Parsed): Partial<messages.DeleteRangeRequest> {
  const { line, args } = parsed;
  if (args.length === 0 || args.length > 2) {
    throw badArguments(
      'del command needs one argument as key and an optional argument as range_end',
    );
  }
  return { ...selectedKeys(parsed), prevKv: line.isOn('prev-kv') };
}

/** The id of a lease or a member, in hexadecimal digits. @throws Failure */
export function hexId(text: string, what: string, parser = 'ParseInt'): bigint {
  if (/^[\da-f]{1,16}$/i.test(text)) return BigInt(`0x${text}`);
  const reason = `strconv.${parser}: parsing ${JSON.stringify(text)}: invalid syntax`;
  throw badArguments(`${what} (${reason}), expecting ID in Hex`);
}
