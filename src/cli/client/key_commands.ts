import type { messages } from '../../client/index.ts';
import type { UnaryOptions } from '../../client/transport/calls.ts';
import { type Freshness, parseRevision, STALENESS_MS_MAX } from '../../shared/api/freshness.ts';
import { must } from '../../shared/lib/assert.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import { parseDuration } from '../../shared/lib/duration.ts';
import type { Commands } from '../command.ts';
import { badArguments, Exit, Failure } from '../failure.ts';
import { FORMATS as ALL_FORMATS } from '../global_flags.ts';
import { wholeNumber } from '../parsed.ts';
import { mayHaveLostBytes, rawArguments } from '../raw_arguments.ts';
import type { Task } from '../task.ts';
import { readInput } from '../terminal.ts';
import { GET_FLAGS, getRequest, PUT_FLAGS, putRequest } from './key_requests.ts';
import { isMessage, printMessage, printPut, printRange, printTxn } from './print.ts';
import { readTxn } from './txn_text.ts';

const FORMATS = ['simple', 'json', 'fields', 'protobuf'] as const;

export const commands: Commands = {
  get: {
    about: 'Reads keys.',
    usage: '<key> [range end] [flags]',
    formats: FORMATS,
    hasHex: true,
    flags: [
      ...GET_FLAGS,
      { flag: 'stream', meaning: 'Read in chunks, so that the keys may have any size' },
      { flag: 'max-staleness', value: '<time>', meaning: 'A copy may answer up to this age: 5s' },
      { flag: 'min-revision', value: '<id.revision>', meaning: 'A copy may answer if it has this' },
      { flag: 'leased', meaning: 'A copy may answer under a read lease' },
      { flag: 'exists', short: 'e', meaning: `Exit with ${Exit.notFound} if there is no such key` },
    ],
    examples: ['get config/color', 'get --prefix config/ --keys-only'],
    run: get,
  },
  put: {
    about: 'Writes a key.',
    usage: '<key> [value] [flags]',
    formats: FORMATS,
    hasHex: true,
    flags: [
      ...PUT_FLAGS,
      { flag: 'ttl', value: '<seconds>', meaning: 'The key expires after this time' },
      { flag: 'expires-at', value: '<date>', meaning: 'Or at this one: 2030-01-01T00:00:00Z' },
      {
        flag: 'if-rev',
        value: '<revision>',
        meaning: `Only if this is still the revision of the last change; 0: if there is no such key`,
      },
    ],
    notes: ['Without a value the command reads it from the standard input.'],
    examples: ['put config/color blue', 'put config/page < page.html', 'put login/ann 1 --ttl 900'],
    run: put,
  },
  incr: {
    about: 'Adds to a counter, and prints its new value.',
    usage: '<key> [flags]',
    formats: ['simple', 'json', 'protobuf'],
    flags: [
      { flag: 'by', value: '<n>', meaning: 'What to add; it may be negative', fallback: '1' },
      { flag: 'min', value: '<n>', meaning: 'Fail if the value would be below this' },
      { flag: 'max', value: '<n>', meaning: 'Fail if the value would be above this' },
      { flag: 'ttl', value: '<seconds>', meaning: 'A new counter is deleted after this time' },
      { flag: 'ensure-ttl', meaning: 'So is a counter that exists without a deadline' },
      { flag: 'idempotency-key', value: '<text>', meaning: 'Count only once under this name' },
    ],
    examples: ['incr visits', 'incr stock --by -1 --min 0', 'incr rate/ann --ttl 60 --ensure-ttl'],
    run: increment,
  },
  txn: {
    about: 'Reads a transaction from the standard input, and runs it.',
    usage: '[flags]',
    formats: FORMATS,
    hasHex: true,
    flags: [{ flag: 'interactive', short: 'i', meaning: 'Say what to enter' }],
    notes: [
      'The input has comparisons, what to do if all hold, and what to do otherwise. A blank line',
      'ends each part:',
      '  value("a") = "1"',
      '  ',
      '  put a 2',
      '  ',
      '  get a',
      '  ',
      'Comparisons are of value, version, create, mod and lease, by =, !=, < and >.',
    ],
    examples: ['txn < change.txt'],
    run: txn,
  },
  compaction: {
    about: 'Discards the history before a revision.',
    usage: '<revision> [flags]',
    formats: ALL_FORMATS,
    flags: [{ flag: 'physical', meaning: 'Wait until the storage has shrunk' }],
    examples: ['compaction 1000'],
    run: compact,
  },
};

async function get(task: Task): Promise<number> {
  const { line, format, out } = task;
  const isValueOnly = line.isOn('print-value-only');
  if (isValueOnly && format !== 'simple') {
    throw badArguments('print-value-only is only for `--write-out=simple`');
  }
  const request = getRequest(task);
  const freshness = freshnessOf(task);
  if (freshness && request.serializable) {
    throw badArguments('--consistency=s allows any age: leave it out of a bounded or leased read');
  }
  const options: UnaryOptions = freshness ? { freshness } : {};
  const etcd = await task.etcd();
  const response = line.isOn('stream')
    ? await getStream(task, etcd.rangeStream(request, options), isValueOnly)
    : await etcd.call('/v3/kv/range', request, options);
  if (isMessage(task)) printMessage(task, 'RangeResponse', response);
  else if (line.isOn('count-only') && format === 'simple') out.line(String(response.count));
  else printRange(task, response, isValueOnly);
  return line.isOn('exists') && response.count === 0 ? Exit.notFound : 0;
}

/**
 * The simple format prints each chunk at once. The others are one message, which needs all keys.
 * @returns the response, with the keys that are not printed yet
 */
async function getStream(
  task: Task,
  chunks: AsyncIterable<messages.RangeResponse>,
  isValueOnly: boolean,
): Promise<messages.RangeResponse> {
  const kvs: messages.KeyValue[] = [];
  let last: messages.RangeResponse | undefined;
  for await (last of chunks) {
    if (task.format === 'simple') printRange(task, last, isValueOnly);
    else kvs.push(...last.kvs);
    await task.out.drained();
  }
  return { ...must(last, 'a stream has a last chunk'), kvs };
}

/** Null for a default read. @throws Failure */
function freshnessOf({ line }: Task): Freshness | null {
  const bound = line.optional('max-staleness', String);
  const floor = line.optional('min-revision', String);
  const isLeased = line.isOn('leased');
  if (bound === null && floor === null && !isLeased) return null;
  const minRevision = floor === null ? undefined : parseRevision(floor);
  if (minRevision === null) {
    throw badArguments(`--min-revision is <cluster id>.<revision> in decimal, not "${floor}"`);
  }
  if (bound === null) return { minRevision, isLeased };
  // A bare number counts as in the header.
  const ms = /^\d+$/.test(bound) ? Number(bound) : parseDuration(bound);
  if (ms === null || ms < 0 || ms > STALENESS_MS_MAX) {
    throw badArguments(`--max-staleness is a time from 0 to 60s, such as 500ms, not "${bound}"`);
  }
  return { maxStalenessMs: Math.floor(ms), minRevision, isLeased };
}

async function put(task: Task): Promise<void> {
  if (mayHaveLostBytes(task.args) && rawArguments(task.environment) === null) {
    const ways = 'pass a value on the standard input, or a key to txn as "\\xe4"';
    throw new Failure(`an argument is not UTF-8, or has U+FFFD: ${ways}`, Exit.input);
  }
  const expiry = expiryOf(task);
  const request = { ...(await putRequest(task, () => readInput(task))), ...expiry };
  const etcd = await task.etcd();
  const response = task.line.has('if-rev')
    ? await putIfUnchanged(task, request, wholeNumber(task, 'if-rev'))
    : await etcd.call('/v3/kv/put', request);
  if (isMessage(task)) printMessage(task, 'PutResponse', response);
  else printPut(task, response);
}

/** @throws Failure */
function expiryOf(task: Task): Partial<messages.PutRequest> {
  const { line } = task;
  const [flag, other] = ['ttl', 'expires-at', 'lease', 'ignore-lease'].filter((name) =>
    line.has(name),
  );
  if (flag !== 'ttl' && flag !== 'expires-at') return {};
  if (other) throw badArguments(`--${flag} and --${other} exclude each other`);
  if (flag === 'ttl') {
    const ttl = wholeNumber(task, 'ttl');
    if (ttl > 0) return { ttl };
    throw badArguments('--ttl must be 1 second or more');
  }
  const text = line.optional(flag, String) ?? '';
  // Without a zone, the time would depend on the machine.
  const deadlineMs = /^\d{4}-.+T.+(Z|[+-]\d\d:\d\d)$/.test(text) ? Date.parse(text) : Number.NaN;
  if (deadlineMs > 0) return { deadlineMs };
  throw badArguments(
    `--expires-at is a time with a zone, such as 2030-01-01T00:00:00Z, not "${text}"`,
  );
}

/** @param revision of the last change; 0: the key must not exist @throws Failure */
async function putIfUnchanged(
  task: Task,
  request: Partial<messages.PutRequest>,
  revision: number,
): Promise<messages.PutResponse> {
  const key = request.key as Uint8Array;
  const etcd = await task.etcd();
  const { header, succeeded, responses } = await etcd.call('/v3/kv/txn', {
    compare: [{ key, target: 'MOD', result: 'EQUAL', modRevision: revision }],
    success: [{ requestPut: request }],
    failure: [{ requestRange: { key } }],
  });
  const done = responses[0]?.responsePut;
  if (succeeded && done !== undefined) return { ...done, ...(header && { header }) };
  const [found] = responses[0]?.responseRange?.kvs ?? [];
  const now = found === undefined ? 'the key does not exist' : `revision ${found.modRevision}`;
  throw new Failure(`changed meanwhile: ${now}; nothing was written`, Exit.changed);
}

async function increment(task: Task): Promise<void> {
  const [name, ...more] = task.args;
  if (name === undefined || more.length > 0) {
    throw badArguments('incr needs one key; --by says what to add');
  }
  const [by, min, max] = ['by', 'min', 'max'].map((flag) => integerOf(task, flag));
  const expiry = { ttl: wholeNumber(task, 'ttl'), ensureTtl: task.line.isOn('ensure-ttl') };
  const request = { key: utf8(name), by, min, max, ...expiry };
  const idempotencyKey = task.line.optional('idempotency-key', String) ?? undefined;
  const etcd = await task.etcd();
  const response = await etcd.call('/v3/kv/increment', request, { idempotencyKey });
  if (isMessage(task)) printMessage(task, 'IncrementResponse', response);
  else task.out.line(`${response.value}`);
}

/** @throws Failure */
function integerOf({ line }: Task, flag: string): bigint | undefined {
  const text = line.optional(flag, String);
  if (text === null) return undefined;
  if (/^[+-]?\d+$/.test(text) && BigInt.asIntN(64, BigInt(text)) === BigInt(text))
    return BigInt(text);
  throw badArguments(`--${flag} must be an integer of 64 bits, not "${text}"`);
}

async function txn(task: Task): Promise<void> {
  if (task.args.length > 0) throw badArguments('txn command does not accept argument');
  const isInteractive = task.line.isOn('interactive');
  const request = await readTxn(task.input, (text) => {
    if (!isInteractive) return;
    task.out.line(text);
    task.out.flush();
  });
  const etcd = await task.etcd();
  const response = await etcd.call('/v3/kv/txn', request);
  if (isMessage(task)) printMessage(task, 'TxnResponse', response);
  else printTxn(task, response);
}

async function compact(task: Task): Promise<void> {
  const [text, ...more] = task.args;
  if (text === undefined || more.length > 0) {
    throw badArguments('compaction command needs 1 argument');
  }
  if (!/^-?\d+$/.test(text)) {
    throw new Failure(`strconv.ParseInt: parsing ${JSON.stringify(text)}: invalid syntax`);
  }
  const etcd = await task.etcd();
  await etcd.maintenance.compact(Number(text), { physical: task.line.isOn('physical') });
  task.out.line(`compacted revision ${text}`);
}
