import type { Etcd, Fetcher } from '../../src/client/index.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { messageOf } from '../../src/shared/lib/error.ts';
import { seededPrng } from '../../src/shared/lib/prng.ts';
import { SlowSite } from '../support/testing/slow_site.ts';
import type { Bill, Outcome, Run } from './judge.ts';
import type { Release } from './release.ts';
import type { Scenario } from './scenario.ts';
import { type Call, KEYS, STORED, WORKLOADS } from './workloads.ts';

const HOUR_MS = 3_600_000;
/** By then a cluster has gone to sleep, and its objects have left memory. */
const REST_MS = 45_000;
/** A call that has not ended so long after the last one has begun counts as failed. */
const HANG_MS = 300_000;
const TXN_KEYS_MAX = 128;
const TXN_BYTES_MAX = 500_000;

/** The deployed shape: closed by a password, with an app that has a service binding. */
const VARIABLES = {
  ALLOW_NONE_AUTHENTICATION: 'no',
  ETCD_ROOT_PASSWORD: 'the password of root',
  EDGETCD_BINDING_ROLES: 'root',
  EDGETCD_CLUSTERS: 'on',
};

/**
 * Runs the scenario on a new deployment of the release.
 * @param seed decides what the scenario leaves open: elections, pauses, and the time of each write
 */
export function runScenario(release: Release, scenario: Scenario, seed: number): Promise<Run> {
  const { members, peerMs, writeMs } = scenario;
  const conditions = { seed, syncMs: writeMs, syncMsP99: 1.5 * writeMs };
  const options = { members, peerMs, conditions, variables: VARIABLES };
  return SlowSite.run(release.pool.next(), options, (slow) =>
    new App(slow, release, scenario).run(),
  );
}

class App {
  readonly #slow: SlowSite;
  readonly #release: Release;
  readonly #scenario: Scenario;
  readonly #value: string;
  /** The client and the isolate of the calls that have none of their own. */
  readonly #binding: Fetcher;
  readonly #etcd: Etcd;
  #losesResponse = false;
  #offlineUntilMs = 0;

  constructor(slow: SlowSite, release: Release, scenario: Scenario) {
    this.#slow = slow;
    this.#release = release;
    this.#scenario = scenario;
    this.#value = 'v'.repeat(scenario.valueBytes);
    slow.gatewayMs = scenario.gatewayMs;
    this.#binding = this.#isolate();
    this.#etcd = this.#client(this.#binding);
  }

  async run(): Promise<Run> {
    const slow = this.#slow;
    const { seed, calls, perSecond, keys, isCold, startMs, faultAt } = this.#scenario;
    // The members count their costs by days, so every run keeps away from midnight.
    await slow.sleep(HOUR_MS - (Date.now() % HOUR_MS) + 60_000);
    await this.#fill();
    await this.#flush('before');
    if (!isCold) await this.#timed(`${KEYS}0`, 'first');
    slow.startMs = startMs;
    const before = this.#bill();
    const prng = seededPrng(-seed);
    const outcomes = Array<Outcome>(calls).fill({ error: 'it never ends' });
    const pending: Promise<unknown>[] = [];
    for (let i = 0; i < calls; i++) {
      if (i > 0 && perSecond) await slow.sleep((-1_000 * Math.log(1 - prng.next())) / perSecond);
      const key = KEYS + Math.floor(prng.next() * keys);
      if (i === Math.floor(faultAt * calls)) await this.#fail(key);
      pending.push(this.#timed(key, `call-${i}`).then((outcome) => outcomes.splice(i, 1, outcome)));
    }
    await Promise.race([Promise.all(pending), slow.sleep(HANG_MS)]);
    const ended = [...outcomes];
    // The bill includes what the calls leave behind: expiries, flushes, and the way into sleep.
    await slow.sleep(REST_MS);
    const after = this.#bill();
    await this.#flush('after');
    const sums = Object.entries({ ...after, 'rows written': slow.rowsWritten });
    const bill = sums.map(([name, sum]) => [name, sum - before[name as keyof Bill]]);
    return { outcomes: ended, bill: Object.fromEntries(bill) };
  }

  /**
   * A member may fall asleep with the rows of its last keys unwritten, but not after a change of
   * roles. So each release pays for the rows of the calls, and for none of the fill.
   */
  async #flush(role: string): Promise<void> {
    const etcd = this.#client(this.#slow.gateway({ bindingProps: {} }));
    await etcd.auth.role(role).create({ timeoutMs: 60_000 });
    await this.#slow.sleep(REST_MS);
  }

  async #fill(): Promise<void> {
    const { stored, keys, valueBytes } = this.#scenario;
    const prng = seededPrng(stored);
    const names = [
      ...Array.from({ length: stored }, () => STORED + prng.next().toFixed(16).slice(2)),
      ...Array.from({ length: keys }, (_, i) => KEYS + i),
    ];
    const etcd = this.#etcd;
    const size = Math.min(TXN_KEYS_MAX, Math.ceil(TXN_BYTES_MAX / valueBytes));
    while (names.length > 0) {
      const puts = names.splice(0, size).map((name) => etcd.put(name).value(this.#value));
      await etcd
        .txn()
        .then(...puts)
        .options({ timeoutMs: 60_000 })
        .commit();
    }
  }

  async #fail(key: string): Promise<void> {
    const slow = this.#slow;
    const { fault, faultMs, workload } = this.#scenario;
    if (fault === 'deploy') slow.deploy();
    else if (fault === 'lost response') this.#losesResponse = true;
    else if (fault === 'stall') {
      // The member that the app uses, which is mostly the leader.
      const used = slow.calls.findLast(({ method }) => method === 'call' || method === 'batch');
      slow.stall(must(used, 'a call').object.replace('edgetcd/', ''), faultMs);
    } else if (fault === 'crashed holder') {
      const ttlSeconds = Math.max(1, Math.ceil(faultMs / 1_000));
      const holder = WORKLOADS[workload].holds?.(this.#call(this.#etcd, key, 'holder'), ttlSeconds);
      const crash = holder?.then((lease) => lease.release()).catch(() => {});
      // It takes a free lock before the next call, and otherwise waits for its turn.
      await Promise.race([crash, slow.sleep(1_000)]);
    }
  }

  async #timed(key: string, id: string): Promise<Outcome> {
    const { own, workload } = this.#scenario;
    const binding = own === 'isolate' ? this.#isolate() : this.#binding;
    const etcd = own === 'nothing' ? this.#etcd : this.#client(binding);
    const startMs = Date.now();
    try {
      await WORKLOADS[workload].run(this.#call(etcd, key, id));
      return { ms: Date.now() - startMs };
    } catch (error) {
      return { error: messageOf(error) };
    }
  }

  #call(etcd: Etcd, key: string, id: string): Call {
    const patience = { timeoutMs: this.#scenario.patienceMs };
    const sleep = (ms: number) => this.#slow.sleep(ms);
    return { etcd, client: this.#release.client, key, id, value: this.#value, patience, sleep };
  }

  #client(binding: Fetcher): Etcd {
    const options = { binding, timeoutMs: 10_000 };
    const etcd = this.#slow.site.client(options, this.#release.client.Etcd);
    return this.#scenario.cluster === 'named' ? etcd.cluster('tenant') : etcd;
  }

  /** The binding of a new isolate, behind the network that a fault may interrupt. */
  #isolate(): Fetcher {
    const gateway = this.#slow.gateway({ bindingProps: {} });
    const isOffline = () => Date.now() < this.#offlineUntilMs;
    const lost = () => new Error('Network connection lost.');
    return {
      fetch: async (input, init) => {
        if (isOffline()) throw lost();
        // The runtime declares the length of a text.
        const headers = new Headers(init?.headers);
        if (typeof init?.body === 'string')
          headers.set('content-length', `${Buffer.byteLength(init.body)}`);
        const response = await gateway.fetch(input, { ...init, headers });
        if (!this.#losesResponse && !isOffline()) return response;
        if (this.#losesResponse) this.#offlineUntilMs = Date.now() + this.#scenario.faultMs;
        this.#losesResponse = false;
        response.webSocket?.close();
        await response.body?.cancel();
        throw lost();
      },
    };
  }

  #bill(): Bill {
    const { requests, rowsRead, rowsWritten, awakeMs } = this.#slow;
    return { requests, 'rows read': rowsRead, 'rows written': rowsWritten, 'awake ms': awakeMs };
  }
}
