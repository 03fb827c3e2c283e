import { limits } from '../../../shared/config.ts';
import { SettingsError } from '../../../shared/lib/env_reader.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { boundedText, type Fetch, fieldOf } from './http_body.ts';
import { type Registration, type Registry, Unreachable } from './registry.ts';

/** A node of the registry. */
interface RegistryNode extends Registration {
  readonly nodes: readonly RegistryNode[];
}

interface RegistryResponse {
  readonly action: string;
  readonly node: RegistryNode;
  /** The index of the store at the time of the response. */
  readonly index: number;
}

/** The service has rejected the request, with an error code of etcd's v2 API. */
class RegistryError extends Error {
  override readonly name = 'RegistryError';
  readonly errorCode: number;

  constructor(errorCode: number, text: string) {
    super(`${errorCode}: ${text}`);
    this.errorCode = errorCode;
  }
}

const NOT_FOUND = 100;
const EXISTS = 105;
const CONFIG = '_config';

/** Codes for missed events: the history was cleared by a snapshot, or no longer has the index. */
const MISSED_EVENTS: readonly number[] = [400, 401];

/**
 * The directory of one token in the v2 API. It sends the same requests as etcd 3.4, because any
 * etcd may serve as a discovery service.
 */
export class V2Registry implements Registry {
  readonly token: string;
  readonly #url: string;
  readonly #fetch: Fetch;
  readonly #headers: Record<string, string>;

  constructor(url: string, fetch: Fetch) {
    this.token = url;
    const { username, password } = new URL(url);
    const login = `${decodeURIComponent(username)}:${decodeURIComponent(password)}`;
    this.#headers = login === ':' ? {} : { authorization: `Basic ${btoa(login)}` };
    this.#url = url.replace(/\/\/[^/@]*@/, '//').replace(/\/+$/, '');
    this.#fetch = fetch;
  }

  async size(): Promise<string> {
    return (await this.#get(`/${CONFIG}/size`)).node.value;
  }

  async list() {
    const { node, index } = await this.#get('');
    return { all: node.nodes.filter(({ name }) => name !== CONFIG), index };
  }

  async get(id: string): Promise<Registration> {
    return (await this.#get(`/${id}`)).node;
  }

  async create(id: string, value: string): Promise<Registration | null> {
    try {
      const { node } = await this.#request(`/${id}?prevExist=false`, {
        method: 'PUT',
        headers: { 'content-type': 'application/x-www-form-urlencoded' },
        body: `value=${encodeURIComponent(value)}`,
      });
      return node;
    } catch (error) {
      if (error instanceof RegistryError && error.errorCode === EXISTS) return null;
      throw error;
    }
  }

  /** As in etcd, the registration counts once it appears in the history of the service. */
  async confirm({ name, createdIndex }: Registration): Promise<void> {
    await this.#wait(`/${name}`, false, createdIndex);
  }

  /** Null after a timeout, or an event that is no registration, such as the expiry of the token. */
  async next(index: number): Promise<Registration | null> {
    const event = await this.#wait('', true, index + 1);
    return event?.action === 'create' ? event.node : null;
  }

  async #get(path: string): Promise<RegistryResponse> {
    try {
      return await this.#request(`${path}?quorum=false&recursive=false&sorted=false`, {});
    } catch (error) {
      if (!(error instanceof RegistryError)) throw error;
      if (error.errorCode === NOT_FOUND) throw new SettingsError('discovery: size key not found');
      throw new SettingsError(`discovery: ${error.message}`);
    }
  }

  /** Returns the next event from an index on, or null if there was none within the timeout. */
  async #wait(path: string, recursive: boolean, index: number): Promise<RegistryResponse | null> {
    const query = `recursive=${recursive}&wait=true&waitIndex=${index}`;
    const { discoveryWaitMs } = limits;
    try {
      return await this.#request(`${path}?${query}`, {}, discoveryWaitMs);
    } catch (error) {
      // A timeout, or a proxy has closed the connection. The caller reads the registry again.
      if (error instanceof Unreachable || error instanceof EmptyResponse) return null;
      if (error instanceof RegistryError && MISSED_EVENTS.includes(error.errorCode)) return null;
      throw error;
    }
  }

  /** @throws RegistryError, Unreachable, SettingsError */
  async #request(
    path: string,
    init: RequestInit & { readonly headers?: Record<string, string> },
    timeoutMs: number = limits.discoveryTimeoutMs,
  ): Promise<RegistryResponse> {
    let response: Response;
    let text: string;
    try {
      const headers = { ...this.#headers, ...init.headers };
      response = await this.#fetch(`${this.#url}${path}`, { ...init, headers }, timeoutMs);
      text = await boundedText(response);
    } catch (error) {
      throw new Unreachable(messageOf(error));
    }
    if (response.status >= 500) throw new Unreachable(`it answered HTTP ${response.status}`);
    if (text.trim() === '') throw new EmptyResponse('an empty response');
    return parseResponse(response, text);
  }
}

class EmptyResponse extends Error {}

function parseResponse(response: Response, text: string): RegistryResponse {
  let body: unknown;
  try {
    body = JSON.parse(text);
  } catch {
    throw new SettingsError('discovery: bad discovery endpoint');
  }
  const code = fieldOf(body, 'errorCode');
  if (typeof code === 'number') {
    const cause = fieldOf(body, 'cause');
    throw new RegistryError(code, `${String(fieldOf(body, 'message'))} (${String(cause)})`);
  }
  const node = fieldOf(body, 'node');
  if (!response.ok || typeof node !== 'object' || node === null) {
    throw new SettingsError('discovery: bad discovery endpoint');
  }
  const index = Number(response.headers.get('x-etcd-index') ?? 0);
  return { action: String(fieldOf(body, 'action')), node: nodeOf(node), index };
}

function nodeOf(value: unknown): RegistryNode {
  const nodes = fieldOf(value, 'nodes');
  const key = String(fieldOf(value, 'key') ?? '');
  return {
    name: key.slice(key.lastIndexOf('/') + 1),
    value: String(fieldOf(value, 'value') ?? ''),
    createdIndex: Number(fieldOf(value, 'createdIndex') ?? 0),
    nodes: (Array.isArray(nodes) ? nodes : []).map(nodeOf),
  };
}
