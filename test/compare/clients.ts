import type { Etcd, EtcdOptions, Fetcher } from '../../src/client/index.ts';
import { sleep } from '../../src/client/limits.ts';
import { socketOpenerOf } from '../../src/client/transport/socket.ts';
import { must } from '../../src/shared/lib/assert.ts';
import type { SlowSite } from '../support/testing/slow_site.ts';
import type { Client } from './release.ts';
import type { Scenario } from './scenario.ts';

export const PASSWORD = 'the password of root';
const HOSTS = ['a.invalid', 'b.invalid', 'c.invalid'];
const SILENCE_MS = 3_600_000;

/** Connects the clients of one isolate. A client that outlasts the requests names none. */
type Isolate = (request?: object) => EtcdOptions;

/** The clients of a scenario, and the network between them and their gateways. */
export class Clients {
  /** The client of the requests that have none of their own. */
  readonly shared: Etcd;
  responseMs = 0;
  readonly #slow: SlowSite;
  readonly #client: Client;
  readonly #scenario: Scenario;
  readonly #app: Isolate;
  readonly #bystander: Isolate;
  #losesResponse = false;
  #offlineUntilMs = 0;
  #silentHost: string | undefined;

  constructor(slow: SlowSite, client: Client, scenario: Scenario) {
    this.#slow = slow;
    this.#client = client;
    this.#scenario = scenario;
    this.#app = this.#isolate((gateway) => this.#faulty(gateway));
    this.#bystander = this.#isolate((gateway) => gateway);
    this.shared = this.#create(this.#app());
  }

  ofRequest(): Etcd {
    const { own } = this.#scenario;
    if (own === 'nothing') return this.shared;
    const isolate = own === 'client' ? this.#app : this.#isolate((it) => this.#faulty(it));
    return this.#create(isolate({}));
  }

  /** A new client on the same path, in another isolate and with a sound network. */
  ofBystander(): Etcd {
    return this.#create(this.#bystander({}));
  }

  /** A patient client, for the calls that nobody measures. */
  ofOperator(): Etcd {
    return this.#create({ binding: this.#slow.gateway({ bindingProps: {} }), timeoutMs: 60_000 });
  }

  /** The app loses its next response, and is then offline for the time of the fault. */
  loseResponse(): void {
    this.#losesResponse = true;
  }

  /** The first endpoint answers no further request of the app. */
  silenceEndpoint(): void {
    this.#silentHost = HOSTS[0];
  }

  #create(options: EtcdOptions): Etcd {
    const { site } = this.#slow;
    // Otherwise the site gives a client of endpoints its own binding too.
    const defaults = { binding: undefined as never, timeoutMs: 10_000 };
    const etcd = site.client({ ...defaults, ...options }, this.#client.Etcd);
    return this.#scenario.cluster === 'named' ? etcd.cluster('tenant') : etcd;
  }

  #isolate(network: (gateway: Fetcher) => Fetcher): Isolate {
    const slow = this.#slow;
    const { path, credential } = this.#scenario;
    const hasRole = credential === 'role' && path !== 'endpoints';
    const login = !hasRole && { auth: { username: 'root', password: PASSWORD } };
    if (path === 'service') {
      const binding = network(this.#remote(hasRole ? { bindingProps: {} } : {}));
      return () => ({ binding, ...login });
    }
    if (path === 'embedded') {
      const isolate = {};
      return (request) => {
        const options = { isolate, request, ...(hasRole && { role: 'root' }) };
        const binding = slow.embedded(options);
        return { binding: { ...binding, ...network(binding) }, ...login };
      };
    }
    const gateways = new Map(HOSTS.map((host) => [host, this.#remote({})]));
    // Each call that comes over the network is a request of its own.
    const { fetch } = network({
      fetch: (url, init) =>
        slow.request(() => must(gateways.get(new URL(url).host), 'a host').fetch(url, init)),
    });
    const webSocket = socketOpenerOf({
      fetch: (url, init) => fetch(url.replace(/^ws/, 'http'), init),
    });
    return () => ({ endpoints: HOSTS.map((host) => `http://${host}`), fetch, webSocket, ...login });
  }

  /** The runtime declares the length of a text, and gives each response a task of its own. */
  #remote(options: object): Fetcher {
    const gateway = this.#slow.gateway(options);
    return {
      fetch: async (url, init) => {
        const headers = new Headers(init?.headers);
        if (typeof init?.body === 'string') {
          headers.set('content-length', `${Buffer.byteLength(init.body)}`);
        }
        const response = await gateway.fetch(url, { ...init, headers });
        await this.#slow.sleep(0);
        return response;
      },
    };
  }

  #faulty(gateway: Fetcher): Fetcher {
    const isOffline = () => Date.now() < this.#offlineUntilMs;
    const lost = () => new Error('Network connection lost.');
    return {
      fetch: async (url, init) => {
        const signal = init?.signal ?? undefined;
        if (isOffline()) throw lost();
        if (this.#silentHost && url.includes(this.#silentHost)) await sleep(SILENCE_MS, signal);
        const response = await gateway.fetch(url, init);
        if (this.responseMs > 0 && url.includes('/v3/kv/')) await sleep(this.responseMs, signal);
        if (!this.#losesResponse && !isOffline()) return response;
        if (this.#losesResponse) this.#offlineUntilMs = Date.now() + this.#scenario.faultMs;
        this.#losesResponse = false;
        response.webSocket?.close();
        await response.body?.cancel();
        throw lost();
      },
    };
  }
}
