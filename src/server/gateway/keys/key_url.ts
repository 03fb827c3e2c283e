import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import {
  type Freshness,
  MAX_STALENESS,
  MIN_REVISION,
  READ,
  STALE_IF_ERROR,
} from '../../../shared/api/freshness.ts';
import { freshnessOf } from '../../../shared/api/freshness_headers.ts';
import { concatBytes, utf8 } from '../../../shared/lib/bytes.ts';
import { Parameters } from '../http/parameters.ts';
import { requestKey, requestQuery } from '../http/path.ts';

/** The parameters that replace a header, for a client that has only a URL. */
const FRESHNESS_PARAMETERS = {
  [MAX_STALENESS]: 'max_staleness',
  [MIN_REVISION]: 'min_revision',
  [READ]: 'read',
  [STALE_IF_ERROR]: 'stale_if_error',
} as const;
const FRESHNESS = Object.values(FRESHNESS_PARAMETERS);

/** The parameters that each kind of request takes. */
export const KEY_PARAMETERS = {
  get: ['key', 'prefix', 'revision', 'serializable', ...FRESHNESS],
  list: ['key', 'prefix', 'revision', 'serializable', 'limit', 'after', 'keys_only', ...FRESHNESS],
  put: ['key', 'ttl', 'deadline_ms'],
  delete: ['key', 'prefix'],
} as const;

/** What the URL of a request to /v3/keys says. Keys are bytes, so it does not decode to text. */
export class KeyUrl extends Parameters {
  /** Empty only with `prefix`. */
  readonly key: Uint8Array;
  readonly isPrefix: boolean;
  readonly #pairs: readonly string[];
  readonly #headers: Headers;

  /** @throws EtcdError */
  constructor(request: Request) {
    const query = requestQuery(request);
    super(query);
    this.#pairs = query.split('&');
    this.#headers = request.headers;
    this.isPrefix = this.flag('prefix');
    const inPath = requestKey(request);
    const inQuery = this.bytes('key');
    if (inQuery !== null && inPath !== '') throw this.twice('key', 'a key in the path');
    this.key = inQuery ?? unescaped(inPath);
    if (this.key.length > 0 || this.isPrefix) return;
    const way = 'use /v3/keys/<key>, or /v3/keys/?prefix for all keys';
    throw new EtcdError(Code.invalidArgument, `edgetcd: the URL has no key: ${way}`);
  }

  /** @throws EtcdError for a parameter that this kind of request does not take */
  expect(kind: keyof typeof KEY_PARAMETERS): void {
    this.allow(new Set(KEY_PARAMETERS[kind]), '');
  }

  /** Null if the parameter is absent. @throws EtcdError */
  bytes(name: string): Uint8Array | null {
    const pair = this.#pairs.find((each) => nameOf(each) === name);
    return pair === undefined ? null : unescaped(pair.slice(name.length + 1).replaceAll('+', ' '));
  }

  /** Null if the parameter is absent. @throws EtcdError */
  positive(name: string, most?: number): string | null {
    const value = this.integer(name);
    if (value === null) return null;
    if (value > 0n && (most === undefined || value <= most)) return String(value);
    throw this.refusal(
      name,
      most === undefined ? 'must be 1 or more' : `must be from 1 to ${most}`,
    );
  }

  /** What a read asks for, by its headers or by parameters. @throws EtcdError */
  freshness(): Freshness | undefined {
    const get = (header: keyof typeof FRESHNESS_PARAMETERS) => {
      const name = FRESHNESS_PARAMETERS[header];
      const inQuery = this.text(name);
      if (inQuery === null) return this.#headers.get(header);
      if (this.#headers.has(header)) throw this.twice(name, `the header ${header}`);
      return inQuery;
    };
    return freshnessOf({ get });
  }

  /** The URL of the page after this key, relative to that of the request. */
  next(revision: string, after: Uint8Array): string {
    const kept = this.#pairs.filter((pair) => !['revision', 'after'].includes(nameOf(pair)));
    return `?${kept.join('&')}&revision=${revision}&after=${escaped(after)}`;
  }
}

function nameOf(pair: string): string {
  return pair.split('=', 1)[0] ?? '';
}

/** @throws EtcdError */
function unescaped(text: string): Uint8Array {
  const [first = '', ...others] = text.split('%');
  const parts = others.flatMap((part) => {
    if (!/^[\da-f]{2}/i.test(part)) {
      throw new EtcdError(Code.invalidArgument, 'edgetcd: write a % in a key as %25');
    }
    return [Uint8Array.of(Number.parseInt(part.slice(0, 2), 16)), utf8(part.slice(2))];
  });
  return concatBytes([utf8(first), ...parts]);
}

function escaped(bytes: Uint8Array): string {
  const parts = Array.from(bytes, (byte) => {
    const character = String.fromCharCode(byte);
    return /[\w./~-]/.test(character) ? character : `%${byte.toString(16).padStart(2, '0')}`;
  });
  // Cloudflare merges adjacent slashes, so a client must be able to reuse the text in a path.
  return parts.join('').replace(/(?<=^|\/)\//g, '%2F');
}
