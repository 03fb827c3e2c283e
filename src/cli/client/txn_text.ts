import { encodingOf } from '../../browse/import/decode.ts';
import type { messages } from '../../client/index.ts';
import { CommandError } from '../../shared/lib/command.ts';
import { parse } from '../command.ts';
import { Exit, Failure } from '../failure.ts';
import type { ClientFlag } from '../spelling.ts';
import { argumentText, unquoted, words } from './go_text.ts';
import {
  DEL_FLAGS,
  delRequest,
  GET_FLAGS,
  getRequest,
  hexId,
  PUT_FLAGS,
  putRequest,
} from './key_requests.ts';

type Compare = Partial<messages.Compare>;
/** A request whose unset fields have their default values. */
type Operation = {
  readonly [Name in keyof messages.RequestOp]?: Partial<messages.RequestOp[Name]>;
};

export interface TxnText {
  readonly compare: readonly Compare[];
  readonly success: readonly Operation[];
  readonly failure: readonly Operation[];
}

/** Reads a transaction, part by part. @param prompt announces a part @throws Failure */
export async function readTxn(
  input: NodeJS.ReadableStream,
  prompt: (text: string) => void,
): Promise<TxnText> {
  const lines = linesOf(input);
  const part = async <T>(title: string, read: (line: string) => Promise<T>): Promise<T[]> => {
    prompt(title);
    const found: T[] = [];
    for (;;) {
      const { done, value } = await lines.next();
      if (done) throw invalid('EOF: a blank line ends each part of a transaction');
      if (value === '') return found;
      found.push(await read(value));
    }
  };
  const compare = await part('compares:', async (line) => comparisonOf(line));
  const success = await part('success requests (get, put, del):', operationOf);
  const failure = await part('failure requests (get, put, del):', operationOf);
  return { compare, success, failure };
}

/** The lines without the space around them. They keep bytes that are not UTF-8, as etcdctl does. */
async function* linesOf(input: NodeJS.ReadableStream): AsyncGenerator<string, void> {
  const lineOf = (bytes: Buffer): string => argumentText(bytes).trim();
  let rest = Buffer.alloc(0);
  let isFirst = true;
  for await (const chunk of input) {
    rest = Buffer.concat([rest, Buffer.from(chunk)]);
    if (isFirst && encodingOf(rest) !== 'utf-8') {
      throw invalid(`line 1: the text is ${encodingOf(rest).toUpperCase()}: save it as UTF-8`);
    }
    isFirst = false;
    for (let end = rest.indexOf('\n'); end >= 0; end = rest.indexOf('\n')) {
      yield lineOf(rest.subarray(0, end));
      rest = rest.subarray(end + 1);
    }
  }
  if (rest.length > 0) yield lineOf(rest);
}

function invalid(message: string): Failure {
  return new Failure(message, Exit.input);
}

const RESULTS: Readonly<Record<string, messages.CompareCompareResult>> = {
  '=': 'EQUAL',
  '!=': 'NOT_EQUAL',
  '<': 'LESS',
  '>': 'GREATER',
};

/** A comparison such as `mod("key") > "0"`. @throws Failure */
export function comparisonOf(line: string): Compare {
  const quotes = '"(?:[^"\\\\]|\\\\.)*"';
  const pattern = new RegExp(`^([^(]*)\\((${quotes})\\)\\s*(\\S+)\\s+(${quotes})`, 's');
  const [, target = '', name = '', operator = '', text = ''] = pattern.exec(line) ?? [];
  const [key, value] = [unquoted(name), unquoted(text)];
  if (key === null || value === null) {
    throw invalid(`malformed comparison: ${line}; it must be like mod("key") > "0"`);
  }
  const result = RESULTS[operator];
  if (result === undefined) {
    throw invalid(`malformed comparison: ${line} (the operators are =, !=, < and >)`);
  }
  const digits = Buffer.from(value).toString();
  const number = (): number => {
    if (/^[+-]?\d+$/.test(digits)) return Number(digits);
    throw invalid(`invalid txn compare request: ${line}`);
  };
  switch (target) {
    case 'ver':
    case 'version':
      return { key, result, target: 'VERSION', version: number() };
    case 'c':
    case 'create':
      return { key, result, target: 'CREATE', createRevision: number() };
    case 'm':
    case 'mod':
      return { key, result, target: 'MOD', modRevision: number() };
    case 'val':
    case 'value':
      return { key, result, target: 'VALUE', value };
    case 'lease':
      return { key, result, target: 'LEASE', lease: hexId(digits, 'bad lease ID') };
    default:
      throw invalid(`malformed comparison: ${line} (unknown target ${target})`);
  }
}

const FLAGS: Readonly<Record<string, readonly ClientFlag[]>> = {
  get: GET_FLAGS,
  put: PUT_FLAGS,
  del: DEL_FLAGS,
};

/** An operation such as `put key "a value"`. @throws Failure */
export async function operationOf(line: string): Promise<Operation> {
  const [name = '', ...argv] = words(line);
  if (argv.length === 0) throw invalid(`invalid txn compare request: ${line}`);
  const flags = Object.hasOwn(FLAGS, name) ? FLAGS[name] : undefined;
  if (flags === undefined) throw invalid(`invalid txn request: ${line}`);
  const described = { about: '', usage: '', flags, examples: [], run: async () => {} };
  try {
    const parsed = parse(name, described, argv);
    if (name === 'get') return { requestRange: getRequest(parsed) };
    if (name === 'del') return { requestDeleteRange: delRequest(parsed) };
    return { requestPut: await putRequest(parsed, async () => new Uint8Array(0)) };
  } catch (error) {
    if (error instanceof CommandError) throw invalid(`invalid txn request: ${line}`);
    throw error;
  }
}
