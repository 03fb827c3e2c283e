import type { Etcd } from '../../src/client/index.ts';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { seededPrng } from '../../src/shared/lib/prng.ts';
import type { Client } from '../../test/compare/release.ts';
import { fakeBucket } from '../../test/support/testing/bucket.ts';
import { boundGateway, boundSite } from '../../test/support/testing/busy_key.ts';
import type { SlowOptions, SlowSite } from '../../test/support/testing/slow_site.ts';
import { SESSION_SECONDS } from '../app/loads.ts';

/** Of so many calls, one creates a session, one renews a session, and the others read one. */
export const CYCLE = 20;
const GATEWAYS = 8;
const SESSION = 's'.repeat(200);
const PUTS_PER_TXN = 100;
/** The members have saved their first backup by then. */
export const SETTLE_MS = 30 * 60_000;
const LOCK_SECONDS = 60;

export interface Traffic {
  /** Calls a second. */
  readonly rate: number;
  /** Another client holds a lock all the time. */
  readonly holdsLease?: boolean;
  /** The app calls by plain `fetch` with a password, instead of the KV adapter and a binding. */
  readonly isByUrl?: boolean;
}

/** The sessions as one gateway serves them. */
interface Sessions {
  get(key: string): Promise<string | null>;
  put(key: string): Promise<unknown>;
}

type Clients = Pick<Client, 'Etcd' | 'EtcdKV'>;

/** A deployment with a root password and a bucket for backups. */
export function sessionSite(members: number): SlowOptions {
  const site = boundSite(members);
  const variables = { ...site.variables, BACKUPS: fakeBucket().bucket as never };
  return { ...site, variables, conditions: { syncMs: 20 } };
}

/** @returns a function for the share of the time from now on for which each member is billed */
export function billedShares(slow: SlowSite): () => number[] {
  const members = slow.site.reached.flatMap((name) => /^edgetcd\/(m\d+)$/.exec(name)?.[1] ?? []);
  const billedMs = () => members.map((name) => slow.awakeMsOf(name));
  const [startMs, before] = [Date.now(), billedMs()];
  return () =>
    billedMs()
      .map((ms, i) => (ms - (before[i] ?? 0)) / (Date.now() - startMs))
      .sort((a, b) => b - a);
}

/** An app that keeps sessions of an hour in the store. Its calls arrive at random times. */
export class SessionApp {
  readonly etcd: Etcd;
  readonly #slow: SlowSite;
  readonly #rate: number;
  readonly #prng = seededPrng(1);
  readonly #gateways: readonly Sessions[];
  readonly #keys: string[];
  /** The sessions of the last twenty minutes are in use. */
  readonly #inUse: number;

  private constructor(slow: SlowSite, etcd: Etcd, gateways: readonly Sessions[], rate: number) {
    this.etcd = etcd;
    this.#slow = slow;
    this.#rate = rate;
    this.#gateways = gateways;
    this.#keys = Array.from({ length: (SESSION_SECONDS * rate) / CYCLE }, () => this.#newKey());
    this.#inUse = this.#keys.length / 3;
  }

  static async start(slow: SlowSite, client: Clients, traffic: Traffic): Promise<SessionApp> {
    const bound = async () =>
      slow.site.client({ binding: await boundGateway(slow, client.Etcd) }, client.Etcd);
    const etcd = await bound();
    const gateways: Sessions[] = [];
    while (gateways.length < GATEWAYS) {
      gateways.push(traffic.isByUrl ? byUrl(slow) : byAdapter(client, await bound()));
    }
    await slow.sleep(SETTLE_MS);
    const app = new SessionApp(slow, etcd, gateways, traffic.rate);
    await app.#fill();
    if (traffic.holdsLease) await etcd.lock('job').ttl(LOCK_SECONDS).acquire();
    return app;
  }

  /** @returns the share of the time for which each member was billed, the largest first */
  async run(seconds: number): Promise<number[]> {
    const slow = this.#slow;
    const [startMs, shares] = [Date.now(), billedShares(slow)];
    // Independent random times are Poisson arrivals, whose total does not vary.
    const arrivals = Array.from({ length: this.#rate * seconds }, (_, i) => ({
      atMs: startMs + this.#below(1_000 * seconds),
      place: i % CYCLE,
    }));
    const calls: Promise<void>[] = [];
    // One timer at a time, because each pending one slows the virtual clock down.
    for (const { atMs, place } of arrivals.sort((a, b) => a.atMs - b.atMs)) {
      if (atMs > Date.now()) await slow.sleep(atMs - Date.now());
      calls.push(this.#call(place));
    }
    await Promise.all(calls);
    return shares();
  }

  /** The work that calls leave for later: the deletion of expired keys, and the compaction. */
  async cleanUp(): Promise<void> {
    await this.etcd.getAll().prefix('session/').count();
    const { revision } = await this.etcd.put('other', 'key');
    await this.etcd.call('/v3/kv/compaction', { revision, physical: true });
  }

  async #call(place: number): Promise<void> {
    // The site records each call, which no figure here needs.
    this.#slow.calls.length = 0;
    const sessions = must(this.#gateways[this.#below(GATEWAYS)], 'a gateway');
    if (place === 0) this.#keys.push(this.#newKey());
    const key = must(this.#keys.at(place === 0 ? -1 : -2 - this.#below(this.#inUse)), 'a session');
    if (place < 2) await sessions.put(key);
    else assert((await sessions.get(key)) === SESSION, 'a session in use exists');
  }

  /** The sessions of the last hour, so that old sessions expire as fast as new ones begin. */
  async #fill(): Promise<void> {
    const ttlOf = (i: number) => 15 + Math.ceil((SESSION_SECONDS * i) / this.#keys.length);
    const puts = this.#keys.map((key, i) => this.etcd.put(key).value(SESSION).ttl(ttlOf(i)));
    while (puts.length > 0)
      await this.etcd
        .txn()
        .then(...puts.splice(0, PUTS_PER_TXN))
        .commit();
  }

  #newKey(): string {
    return `session/${this.#below(2 ** 32).toString(36)}`;
  }

  #below(count: number): number {
    return Math.floor(count * this.#prng.next());
  }
}

function byAdapter({ EtcdKV }: Clients, etcd: Etcd): Sessions {
  return {
    get: (key) => new EtcdKV(etcd).get(key),
    put: (key) => new EtcdKV(etcd).put(key, SESSION, { expirationTtl: SESSION_SECONDS }),
  };
}

function byUrl(slow: SlowSite): Sessions {
  const gateway = slow.gateway();
  const password = boundSite(1).variables?.['ETCD_ROOT_PASSWORD'];
  const headers = { authorization: `Basic ${btoa(`root:${password}`)}` };
  const send = async (path: string, init: RequestInit = {}) => {
    const response = await gateway.fetch(`http://etcd/v3/keys/${path}`, { ...init, headers });
    assert(response.ok, `a call by URL has the status ${response.status}`);
    return response.text();
  };
  return {
    get: (key) => send(key),
    put: (key) => send(`${key}?ttl=${SESSION_SECONDS}`, { method: 'PUT', body: SESSION }),
  };
}
