import { createHash, KeyObject, pbkdf2Sync, type webcrypto } from 'node:crypto';
import { override } from '../../src/cli/conditions/override.ts';
import type { Etcd } from '../../src/client/index.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { messageOf } from '../../src/shared/lib/error.ts';
import { seededPrng } from '../../src/shared/lib/prng.ts';
import { SlowSite } from '../support/testing/slow_site.ts';
import { Clients, PASSWORD } from './clients.ts';
import type { Bill, Outcome, Run } from './judge.ts';
import type { Release } from './release.ts';
import { Results } from './results.ts';
import type { Scenario } from './scenario.ts';
import { STREAMS } from './streams.ts';
import { type Call, KEYS, STORED, WORKLOADS } from './workloads.ts';

const HOUR_MS = 3_600_000;
/** By then a cluster has gone to sleep, and its objects have left memory. */
const REST_MS = 45_000;
/** A call that has not ended so long after the last one has begun counts as failed. */
const HANG_MS = 300_000;
const TXN_KEYS_MAX = 128;
const TXN_BYTES_MAX = 500_000;
const BYSTANDER_CALLS = { min: 3, max: 12 };
const DEPLOYS = 6;
const BETWEEN_DEPLOYS_MS = 30_000;
/** The tokens of a stream expire between two deploys, without minutes of heartbeats. */
const TOKEN_SECONDS = 10;
const NEVER: Outcome = { error: 'it never ends' };

/** Without this flag, the calls of different requests share no batch. */
const FLAGS = { handle_cross_request_promise_resolution: true };

/** WebCrypto's threads end in any order, and its hashes of passwords would double the CPU time. */
const HASHES = {
  digest: async (name: string, bytes: Uint8Array) =>
    Uint8Array.from(createHash(name).update(bytes).digest()).buffer,
  deriveBits: async ({ salt }: { salt: Uint8Array }, key: webcrypto.CryptoKey, bits: number) =>
    Uint8Array.from(pbkdf2Sync(KeyObject.from(key).export(), salt, 1, bits / 8, 'sha256')).buffer,
};

/** The deployed shape, which a password closes. */
const VARIABLES = {
  ALLOW_NONE_AUTHENTICATION: 'no',
  ETCD_ROOT_PASSWORD: PASSWORD,
  EDGETCD_BINDING_ROLES: 'root',
  EDGETCD_CLUSTERS: 'on',
};

/**
 * Runs the scenario on a new deployment of the release.
 * @param seed decides what the scenario leaves open: elections, pauses, and the time of each write
 */
export async function runScenario(
  release: Release,
  scenario: Scenario,
  seed: number,
): Promise<Run> {
  const { members, peerMs, writeMs, stream } = scenario;
  const conditions = { seed, syncMs: writeMs, syncMsP99: 1.5 * writeMs };
  const tokens = stream !== 'none' && { ETCD_AUTH_TOKEN_TTL: `${TOKEN_SECONDS}` };
  const options = { members, peerMs, conditions, variables: { ...VARIABLES, ...tokens } };
  Object.assign(globalThis, { Cloudflare: { compatibilityFlags: FLAGS } });
  override(crypto.subtle, HASHES);
  try {
    return await SlowSite.run(release.pool.next(), options, (slow) =>
      new App(slow, release, scenario).run(),
    );
  } finally {
    Reflect.deleteProperty(globalThis, 'Cloudflare');
    for (const name of Object.keys(HASHES)) Reflect.deleteProperty(crypto.subtle, name);
  }
}

async function timed(work: () => Promise<unknown>): Promise<Outcome> {
  const startMs = Date.now();
  try {
    await work();
    return { ms: Date.now() - startMs };
  } catch (error) {
    return { error: messageOf(error) };
  }
}

class App {
  readonly #slow: SlowSite;
  readonly #release: Release;
  readonly #scenario: Scenario;
  readonly #value: string;
  readonly #clients: Clients;
  readonly #results = new Results();

  constructor(slow: SlowSite, release: Release, scenario: Scenario) {
    this.#slow = slow;
    this.#release = release;
    this.#scenario = scenario;
    this.#value = 'v'.repeat(scenario.valueBytes);
    slow.gatewayMs = scenario.gatewayMs;
    if (scenario.env === 'proxy') slow.wrapEnv = (env) => new Proxy(env, {});
    if (scenario.env === 'copy') slow.wrapEnv = (env) => ({ ...env });
    this.#clients = new Clients(slow, release.client, scenario);
  }

  async run(): Promise<Run> {
    const slow = this.#slow;
    const { workload, calls, isCold, startMs, responseMs } = this.#scenario;
    // The members count their costs by days, so every run keeps away from midnight.
    await slow.sleep(HOUR_MS - (Date.now() % HOUR_MS) + 60_000);
    await this.#fill();
    await this.#flush('before');
    if (!isCold) await this.#work(this.#clients.ofRequest(), `${KEYS}0`, 'first');
    const endStream = await this.#openStream();
    slow.startMs = startMs;
    this.#clients.responseMs = responseMs;
    const before = this.#bill();
    const [own, beside] = await Promise.all([this.#load(), this.#standBy()]);
    const outcomes = Array.from({ length: calls }, (_, i) => own[i] ?? NEVER);
    const bystander = endStream ? [...beside, await endStream()] : beside;
    // The bill includes what the calls leave behind: expiries, flushes, and the way into sleep.
    await slow.sleep(REST_MS);
    const after = this.#bill();
    await this.#flush('after');
    const sums = Object.entries({ ...after, 'rows written': slow.rowsWritten });
    const bill = sums.map(([name, sum]) => [name, sum - before[name as keyof Bill]]);
    await WORKLOADS[workload].check?.(this.#clients.ofOperator(), this.#results);
    return { outcomes, bystander, wrong: [...this.#results.wrong], bill: Object.fromEntries(bill) };
  }

  /** Makes the requests of the app. @returns the outcomes of the calls that have ended */
  async #load(): Promise<(Outcome | undefined)[]> {
    const slow = this.#slow;
    const { seed, calls, parallel, perSecond, loops, keys, faultAt } = this.#scenario;
    const prng = seededPrng(-seed);
    const count = Math.ceil(calls / parallel);
    const outcomes: Outcome[] = [];
    const request = async (first: number, firstKey: number) => {
      // As in workerd, each request begins in a task of its own.
      await slow.sleep(0);
      const etcd = this.#clients.ofRequest();
      const all = Array.from({ length: Math.min(parallel, calls - first) }, async (_, i) => {
        const key = KEYS + ((firstKey + i) % keys);
        outcomes[first + i] = await this.#work(etcd, key, `call-${first + i}`);
      });
      return Promise.all(all);
    };
    let next = 0;
    const loop = async () => {
      const pending: Promise<unknown>[] = [];
      for (let i = next++; i < count; i = next++) {
        const pauseMs = i > 0 && perSecond ? (-1_000 * Math.log(1 - prng.next())) / perSecond : 0;
        const key = Math.floor(prng.next() * keys);
        if (pauseMs > 0) await slow.sleep(pauseMs);
        if (i === Math.floor(faultAt * count)) await this.#fail(KEYS + key);
        pending.push(slow.request(() => request(i * parallel, key)));
        if (loops > 0 && (await this.#bounded(Promise.all(pending))) === NEVER) return;
      }
      await this.#bounded(Promise.all(pending));
    };
    await Promise.all(Array.from({ length: loops || 1 }, loop));
    return [...outcomes];
  }

  /** Makes a request each second at most, for about as long as the app does. */
  async #standBy(): Promise<Outcome[]> {
    const { bystander, calls, parallel, perSecond } = this.#scenario;
    if (bystander === 'none') return [];
    const seconds = perSecond ? (Math.ceil(calls / parallel) - 1) / perSecond : 0;
    const count = Math.max(BYSTANDER_CALLS.min, Math.min(BYSTANDER_CALLS.max, Math.ceil(seconds)));
    const request = (id: string) => {
      const etcd = this.#clients.ofBystander();
      if (bystander === 'same key') return this.#work(etcd, `${KEYS}0`, id);
      return timed(async () => {
        await etcd.put(id, id);
        this.#results.expect((await etcd.get(id)) === id, 'a bystander reads what it has written');
      });
    };
    const all = Array.from({ length: count }, async (_, i) => {
      await this.#slow.sleep(100 + 1_000 * i * Math.max(1, seconds / count));
      return this.#bounded(this.#slow.request(() => request(`bystander-${i}`)));
    });
    return Promise.all(all);
  }

  /** @returns a function that deploys several times, and then times the stream's last message */
  async #openStream(): Promise<(() => Promise<Outcome>) | null> {
    const slow = this.#slow;
    const { stream } = this.#scenario;
    if (stream === 'none') return null;
    const { key, values, open } = STREAMS[stream];
    const etcd = this.#clients.ofBystander();
    const listen = async () => {
      const seen: string[] = [];
      for await (const value of open(etcd)) if (seen.push(value) === values.length) break;
      this.#results.expect(seen.join() === values.join(), 'a stream gets each change once');
    };
    const listening = slow.request(() => timed(listen));
    await slow.sleep(5_000);
    return async () => {
      const operator = this.#clients.ofOperator();
      for (let left = DEPLOYS; left > 0; left--) {
        await slow.sleep(BETWEEN_DEPLOYS_MS);
        slow.deploy();
        const value = values.at(-left);
        if (value) await operator.put(key, value);
      }
      const startMs = Date.now();
      const outcome = await this.#bounded(listening);
      etcd.close();
      return 'ms' in outcome ? { ms: Date.now() - startMs } : outcome;
    };
  }

  #bounded<T>(work: Promise<T>): Promise<T | Outcome> {
    return new Promise((resolve, reject) => {
      const cancel = this.#slow.site.clock.after(HANG_MS, () => resolve(NEVER));
      work.then(resolve, reject).finally(cancel);
    });
  }

  /**
   * A member may fall asleep with the rows of its last keys unwritten, but not after a change of
   * roles. So each release pays for the rows of the calls, and for none of the fill.
   */
  async #flush(role: string): Promise<void> {
    await this.#clients.ofOperator().auth.role(role).create();
    await this.#slow.sleep(REST_MS);
  }

  async #fill(): Promise<void> {
    const { stored, keys, valueBytes } = this.#scenario;
    const prng = seededPrng(stored);
    const names = [
      ...Array.from({ length: stored }, () => STORED + prng.next().toFixed(16).slice(2)),
      ...Array.from({ length: keys }, (_, i) => KEYS + i),
    ];
    const etcd = this.#clients.shared;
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
    else if (fault === 'lost response') this.#clients.loseResponse();
    else if (fault === 'dead endpoint') this.#clients.silenceEndpoint();
    else if (fault === 'stall') {
      // The member that the app uses, which is mostly the leader.
      const used = slow.calls.findLast(({ method }) => method === 'call' || method === 'batch');
      slow.stall(must(used, 'a call').object.replace('edgetcd/', ''), faultMs);
    } else if (fault === 'crashed holder') {
      const ttlSeconds = Math.max(1, Math.ceil(faultMs / 1_000));
      const holder = WORKLOADS[workload].holds?.(
        this.#call(this.#clients.shared, key, 'holder'),
        ttlSeconds,
      );
      const crash = holder?.then((lease) => lease.release()).catch(() => {});
      // It takes a free lock before the next call, and otherwise waits for its turn.
      await Promise.race([crash, slow.sleep(1_000)]);
    }
  }

  #work(etcd: Etcd, key: string, id: string): Promise<Outcome> {
    const run = () => WORKLOADS[this.#scenario.workload].run(this.#call(etcd, key, id));
    return timed(() => this.#results.record(key, id, run));
  }

  #call(etcd: Etcd, key: string, id: string): Call {
    const { patienceMs, stored, keys } = this.#scenario;
    return {
      ...{ etcd, key, id, stored, keys },
      client: this.#release.client,
      value: this.#value,
      patience: { timeoutMs: patienceMs },
      results: this.#results,
      sleep: (ms) => this.#slow.sleep(ms),
    };
  }

  #bill(): Bill {
    const { requests, rowsRead, rowsWritten, awakeMs } = this.#slow;
    return { requests, 'rows read': rowsRead, 'rows written': rowsWritten, 'awake ms': awakeMs };
  }
}
