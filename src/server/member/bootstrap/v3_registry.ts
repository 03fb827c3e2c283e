import { encodeBase64 } from '../../../shared/api/base64.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import type { KeyValue } from '../../../shared/api/gen/kv_pb.ts';
import {
  AuthenticateResponseSchema,
  RangeResponseSchema,
  TxnResponseSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import { decodeJson } from '../../../shared/api/json/json.ts';
import { limits } from '../../../shared/config.ts';
import { textOf, utf8 } from '../../../shared/lib/bytes.ts';
import { SettingsError } from '../../../shared/lib/env_reader.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import type { V3Discovery } from '../../settings/bootstrap_config.ts';
import { boundedText, type Fetch, fieldOf } from './http_body.ts';
import { type Registration, type Registry, Unreachable } from './registry.ts';

/**
 * The keys of one token in etcd's v3 discovery, in any cluster. A Worker has no gRPC, so it uses
 * the JSON gateway of the service.
 */
export class V3Registry implements Registry {
  readonly token: string;
  readonly #settings: V3Discovery;
  readonly #fetch: Fetch;
  readonly #prefix: string;
  /** Each failure leads to the next endpoint, and to a new login. */
  #failures = 0;
  #headers: Record<string, string> | null = null;

  constructor(settings: V3Discovery, fetch: Fetch) {
    this.token = settings.token;
    this.#settings = settings;
    this.#fetch = fetch;
    // etcd joins the parts as a path.
    this.#prefix = `/_etcd/registry/${settings.token}/`.replace(/\/+/g, '/');
  }

  async size(): Promise<string> {
    const [kv] = (await this.#range({ key: this.#key('_config/size') })).kvs;
    if (kv === undefined) throw new SettingsError('discovery: size key not found');
    return textOf(kv.value);
  }

  async list() {
    const { kvs, header } = await this.#range({
      key: this.#key('members/'),
      range_end: this.#key('members0'),
      sort_target: 'CREATE',
      sort_order: 'ASCEND',
      limit: limits.foundersMax,
    });
    return { all: kvs.map(registrationOf), index: Number(header?.revision) };
  }

  async get(id: string): Promise<Registration> {
    const [kv] = (await this.#range({ key: this.#key(`members/${id}`) })).kvs;
    if (kv === undefined) throw new Unreachable('the entry of this member has been deleted');
    return registrationOf(kv);
  }

  async create(id: string, value: string): Promise<Registration | null> {
    const key = this.#key(`members/${id}`);
    const text = await this.#call('kv/txn', {
      compare: [{ key, target: 'CREATE', result: 'EQUAL', create_revision: 0 }],
      success: [{ request_put: { key, value: encodeBase64(utf8(value)) } }],
    });
    const { succeeded, header } = decodeJson(TxnResponseSchema, text);
    return succeeded ? { name: id, value, createdIndex: Number(header?.revision) } : null;
  }

  #key(path: string): string {
    return encodeBase64(utf8(this.#prefix + path));
  }

  async #range(request: object) {
    return decodeJson(RangeResponseSchema, await this.#call('kv/range', request));
  }

  /** @throws Unreachable, also for a refusal: the operator can mend that at the service */
  async #call(path: string, request: object): Promise<string> {
    const { endpoints } = this.#settings;
    const endpoint = endpoints[this.#failures % endpoints.length] ?? '';
    try {
      this.#headers ??= await this.#logIn(endpoint);
      return await this.#post(`${endpoint}/v3/${path}`, request);
    } catch (error) {
      this.#failures++;
      this.#headers = null;
      throw new Unreachable(`${endpoint}: ${messageOf(error)}`);
    }
  }

  async #logIn(endpoint: string): Promise<Record<string, string>> {
    const { login } = this.#settings;
    if (login === null) return {};
    try {
      const text = await this.#post(`${endpoint}/v3/auth/authenticate`, login);
      return { authorization: decodeJson(AuthenticateResponseSchema, text).token };
    } catch (error) {
      // Authentication is off there, which etcd's client accepts too.
      if (error instanceof EtcdError && error.code === Code.failedPrecondition) return {};
      throw error;
    }
  }

  async #post(url: string, request: object): Promise<string> {
    const init = { method: 'POST', headers: this.#headers ?? {}, body: JSON.stringify(request) };
    const response = await this.#fetch(url, init, limits.discoveryTimeoutMs);
    const text = await boundedText(response);
    const json: unknown = text.startsWith('{') ? JSON.parse(text) : null;
    if (response.ok && fieldOf(json, 'header')) return text;
    const message = fieldOf(json, 'message');
    if (typeof message === 'string')
      throw EtcdError.reported(Number(fieldOf(json, 'code')), message);
    throw new Error(`HTTP ${response.status} is no response of etcd's JSON gateway`);
  }
}

function registrationOf({ key, value, createRevision }: KeyValue): Registration {
  const name = textOf(key).replace(/.*\//s, '');
  return { name, value: textOf(value).trim(), createdIndex: Number(createRevision) };
}
