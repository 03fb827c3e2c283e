import { callContext } from '../../server/gateway/call_context.ts';
import type { CallContext } from '../../shared/api/call.ts';
import { MAX_STALENESS, MIN_REVISION, READ } from '../../shared/api/freshness.ts';
import { IDEMPOTENCY_KEY } from '../../shared/api/idempotency.ts';
import { isCallMethod } from '../../shared/api/idempotency_headers.ts';
import { type Method, methodOf } from '../../shared/api/methods.ts';
import { httpLimits } from '../../shared/config/http.ts';
import { isRebindable } from '../../shared/lib/host_name.ts';
import { isForConsole } from '../console/console_path.ts';

/** The head of a request that ends after the stated length of its body. */
export interface PlainHead {
  readonly bodyBytes: number;
  /** The client requests a WebSocket: what follows is not HTTP. */
  readonly isUpgrade: boolean;
  /** The call for a session; null when the member must see the original request. */
  readonly call: { readonly method: Method; readonly context: CallContext } | null;
}

const HEAD_END = Buffer.from('\r\n\r\n');

const REQUEST_LINE = /^(GET|HEAD|POST|PUT|DELETE|OPTIONS) (\/[!-~\x80-\xff]*) HTTP\/1\.1$/;
const HEADER = /^([\w!#$%&'*+.^`|~-]+): *([ -~\x80-\xff]*?) *$/;
const HOST = /^[\w.~:[\]-]+$/;
const LENGTH = /^\d{1,15}$/;
const TOKEN = /^[!-~]+$/;
const SESSION_PATH = /^\/v3\/(kv\/(put|range|deleterange|txn|increment)|lease\/keepalive)$/;

/** Headers that a session can carry, and those that do not affect a call. */
const KNOWN: ReadonlySet<string> = new Set([
  'authorization',
  'grpc-timeout',
  'grpc-metadata-hasleader',
  'grpc-metadata-token',
  IDEMPOTENCY_KEY,
  MAX_STALENESS,
  MIN_REVISION,
  READ,
  'host',
  'user-agent',
  'accept',
  'accept-encoding',
  'accept-language',
  'connection',
  'content-length',
  'content-type',
  'sec-fetch-mode',
]);

/** Headers that can change where a request or its connection ends. */
const FRAMING: ReadonlySet<string> = new Set(['transfer-encoding', 'expect', 'te', 'trailer']);

/** Headers that may occur only once. */
const SINGLE: ReadonlySet<string> = new Set(['host', 'content-length', 'connection', 'upgrade']);

/**
 * Parses heads in the form that most clients send. It accepts nothing that two parsers could
 * interpret differently.
 */
export class HeadReader {
  /** The last head and its result, because clients repeat their heads. */
  #text = '';
  #head: PlainHead | null = null;
  readonly #isLoopback: boolean;

  /**
   * @param isLoopback whether to leave requests for host names that a web page could choose (DNS
   * rebinding) to the member
   */
  constructor(isLoopback = false) {
    this.#isLoopback = isLoopback;
  }

  /**
   * @returns the head at this offset and the offset of its body, or null if the head is unusual or
   * incomplete
   */
  read(bytes: Buffer, at = 0): { readonly head: PlainHead; readonly end: number } | null {
    const headEnd = bytes.indexOf(HEAD_END, at);
    if (headEnd < 0) return null;
    const text = bytes.toString('latin1', at, headEnd);
    if (text !== this.#text) {
      this.#text = text;
      this.#head = parseHead(text, this.#isLoopback);
    }
    return this.#head === null ? null : { head: this.#head, end: headEnd + HEAD_END.length };
  }
}

function parseHead(text: string, isLoopback: boolean): PlainHead | null {
  const [first = '', ...lines] = text.split('\r\n');
  const [, method, target = ''] = REQUEST_LINE.exec(first) ?? [];
  if (method === undefined) return null;
  const headers = new Map<string, string>();
  for (const line of lines) {
    const [, given, value = ''] = HEADER.exec(line) ?? [];
    const name = given?.toLowerCase() ?? '';
    const before = headers.get(name);
    if (given === undefined || FRAMING.has(name)) return null;
    if (before !== undefined && SINGLE.has(name)) return null;
    headers.set(name, before === undefined ? value : `${before}, ${value}`);
  }
  // The member does not have the console.
  if (isForConsole(method, target, headers.get('accept'))) return null;
  const length = headers.get('content-length');
  const host = headers.get('host') ?? '';
  if (!HOST.test(host) || !LENGTH.test(length ?? '0')) return null;
  const options = (headers.get('connection') ?? 'keep-alive').toLowerCase().split(/ *, */);
  const isUpgrade = headers.get('upgrade')?.toLowerCase() === 'websocket' && method === 'GET';
  const known = isUpgrade ? ['keep-alive', 'upgrade'] : ['keep-alive'];
  if (headers.has('upgrade') !== isUpgrade || !options.every((each) => known.includes(each))) {
    return null;
  }
  const isRebound = isLoopback && isRebindable(host.toLowerCase().replace(/:\d+$/, ''));
  const isCall =
    isCallMethod(method, target, headers) && length !== undefined && SESSION_PATH.test(target);
  const call = isCall && !isRebound ? callOf(target, headers) : null;
  return { bodyBytes: Number(length ?? 0), isUpgrade, call };
}

/** Reads the headers as the gateway does. @returns null if a session cannot carry their meaning */
function callOf(path: string, headers: ReadonlyMap<string, string>): PlainHead['call'] {
  const method = methodOf(path);
  if (method === undefined || ![...headers.keys()].every((name) => KNOWN.has(name))) return null;
  try {
    const context = callContext({ get: (name) => headers.get(name) ?? null });
    const { token, timeoutMs } = context;
    const isTokenPlain =
      token === null || (token.length <= httpLimits.tokenCharsMax && TOKEN.test(token));
    // A session counts whole milliseconds, and has no deadline that has already passed.
    const isTimeoutPlain = timeoutMs === null || (timeoutMs >= 1 && timeoutMs < 2 ** 31);
    return isTokenPlain && isTimeoutPlain ? { method, context } : null;
  } catch {
    // The member responds with etcd's error.
    return null;
  }
}
