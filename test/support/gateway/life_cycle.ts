import { intBetween, type Prng, seededPrng } from '../../../src/shared/lib/prng.ts';
import { type Gateway, NamedClusterSite, type Network } from '../testing/named_clusters.ts';

/** What a client did, by the clock of the deployment. */
export interface Done {
  readonly kind: 'put' | 'create' | 'delete' | 'read';
  readonly cluster: string;
  /** The key of a put. */
  readonly key: string;
  readonly startMs: number;
  readonly endMs: number;
  readonly status: number;
  readonly text: string;
  /** The id in the response; a cluster that takes the name of another one has another id. */
  readonly id: string | null;
}

type Operation = Pick<Done, 'kind' | 'cluster' | 'key'>;

/** Events after which an object may end: more than a creation or a deletion needs. */
const EVENTS_MAX = 30;
const LATE_MS_MAX = 20_000;

/** Several gateways, with calls that are late or lost, and objects that end at any moment. */
export class FaultySite {
  readonly site: NamedClusterSite;
  readonly prng: Prng;
  readonly done: Done[] = [];
  readonly #gateways: readonly Gateway[];
  #isFaulty = true;

  constructor(seed: number) {
    this.prng = seededPrng(seed);
    const network: Network = (call, deliver) => {
      return this.#isFaulty ? this.#carry(call.to, deliver) : deliver();
    };
    this.site = new NamedClusterSite({ EDGETCD_CLUSTERS: 'open' }, network);
    this.#gateways = [1, 2, 3].map(() => this.site.openGateway());
  }

  /** Ends the faults, and waits for what is still late. */
  async settle(): Promise<void> {
    this.#isFaulty = false;
    await this.site.clock.advance(4 * LATE_MS_MAX);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.site.clock.after(ms, resolve));
  }

  async run(operation: Operation): Promise<Done> {
    const { kind, cluster, key } = operation;
    const startMs = this.site.clock.nowMs();
    const range = { key: 'AA==', range_end: 'AA==', keys_only: true };
    const { status, text } = await {
      put: () => this.fetch(`/clusters/${cluster}/v3/kv/put`, 'POST', { key_utf8: key }),
      read: () => this.fetch(`/clusters/${cluster}/v3/kv/range?utf8=true`, 'POST', range),
      create: () => this.fetch(`/clusters/${cluster}`, 'PUT', this.#options()),
      delete: () => this.fetch(`/clusters/${cluster}`, 'DELETE'),
    }[kind]();
    const id = /"cluster_id":"(\d+)"/.exec(text)?.[1] ?? null;
    const endMs = this.site.clock.nowMs();
    const done = { ...operation, startMs, endMs, status, text, id };
    this.done.push(done);
    return done;
  }

  async fetch(
    path: string,
    method = 'GET',
    body?: object,
  ): Promise<{ readonly status: number; readonly text: string }> {
    const gateway = this.#gateways[intBetween(this.prng, 0, 2)] as Gateway;
    const init = body === undefined ? { method } : { method, body: JSON.stringify(body) };
    const response = await gateway.fetch(path, init);
    return { status: response.status, text: await response.text() };
  }

  #options(): object {
    const choice = this.prng.next();
    if (choice < 0.3) return { members: 3 };
    return choice < 0.5 ? { jurisdiction: 'eu' } : {};
  }

  async #carry<T>(to: { end(): void }, deliver: () => Promise<T>): Promise<T> {
    const { prng } = this;
    const fate = prng.next();
    if (prng.next() < 0.05) this.#afterEvents(intBetween(prng, 0, EVENTS_MAX), () => to.end());
    if (prng.next() < 0.3) await this.sleep(intBetween(prng, 1, 300));
    if (fate < 0.03) throw lost();
    if (fate < 0.06) {
      // The request arrives after its sender has given up.
      void this.sleep(intBetween(prng, 1, LATE_MS_MAX))
        .then(deliver)
        .catch(() => {});
      throw lost();
    }
    const response = await deliver();
    if (fate < 0.1) throw lost();
    return response;
  }

  #afterEvents(count: number, act: () => void): void {
    if (count === 0) act();
    else this.site.clock.post(() => this.#afterEvents(count - 1, act));
  }
}

function lost(): Error {
  return new Error('Network connection lost.');
}
