import type { Etcd, EtcdError } from '../../../src/client/index.ts';
import { assert, must } from '../../../src/shared/lib/assert.ts';
import { seededPrng } from '../../../src/shared/lib/prng.ts';
import type { SlowOptions, SlowSite } from './slow_site.ts';

/** Visitors that update one key, each with its own client. */
export interface Visitors {
  readonly perSecond: number;
  readonly seconds: number;
  /** The round trips of their gateways. */
  readonly tripsMs: readonly number[];
  /** An object's time for a request. */
  readonly callMs: number;
  readonly timeoutMs?: number;
}

export interface Visit {
  readonly tripMs: number;
  /** From the start of the load. */
  readonly endMs: number;
  readonly error: EtcdError | null;
}

/** A deployment with a root password. Its gateways share no batches, so each stands for many. */
export function boundSite(members: number): SlowOptions {
  const variables = {
    ALLOW_NONE_AUTHENTICATION: 'no',
    ETCD_ROOT_PASSWORD: 'the password of root',
    EDGETCD_BINDING_ROLES: 'root',
    EDGETCD_CLUSTERS: 'on',
    EDGETCD_SHARED_BATCHES: 'false',
  };
  return { members, variables, peerMs: 4, conditions: { syncMs: 30 } };
}

/** The service binding to a new gateway, which has made one call. */
export async function boundGateway(slow: SlowSite, Client: typeof Etcd, tripMs = 10) {
  slow.gatewayMs = tripMs;
  const binding = slow.gateway({ bindingProps: {} });
  await slow.site.client({ binding }, Client).put('other', 'key');
  return binding;
}

/** Runs the visitors, while another client holds a lock and reads another key. */
export async function visitBusyKey(slow: SlowSite, Client: typeof Etcd, load: Visitors) {
  const { perSecond, seconds, tripsMs, timeoutMs = 10_000 } = load;
  const gateways = [];
  for (const tripMs of tripsMs) {
    gateways.push({ tripMs, binding: await boundGateway(slow, Client, tripMs) });
  }
  const other = slow.site.client({ binding: await boundGateway(slow, Client) }, Client);
  const lock = await other.lock('held').ttl(10).acquire();
  const [prng, startMs, { rowsWritten, requests }] = [seededPrng(1), Date.now(), slow];
  slow.callMs = load.callMs;
  const gets: Promise<number>[] = [];
  const reader = setInterval(() => {
    const sentMs = Date.now();
    const tookMs = () => Date.now() - sentMs;
    gets.push(other.get('other').string().then(tookMs, tookMs));
    slow.calls.length = 0;
  }, 250);
  const open: Promise<Visit>[] = [];
  for (let atMs = 0; atMs < 1_000 * seconds; ) {
    const { tripMs, binding } = must(gateways[open.length % gateways.length], 'a gateway');
    const end = (error: EtcdError | null) => ({ tripMs, endMs: Date.now() - startMs, error });
    const etcd = new Client({ binding, timeoutMs });
    open.push(etcd.update('busy', (kv) => (kv?.number() ?? 0) + 1).then(() => end(null), end));
    atMs -= (1_000 * Math.log(1 - prng.next())) / perSecond;
    await slow.sleep(Math.max(0, Math.round(startMs + atMs - Date.now())));
  }
  clearInterval(reader);
  const visits = await Promise.all(open);
  const getsMs = (await Promise.all(gets)).sort((a, b) => a - b);
  const served = visits.filter(({ error }) => error === null);
  const unknown = visits.filter(({ error }) => error?.outcome === 'unknown').length;
  const sum = Number(await other.get('busy').string());
  assert(sum >= served.length && sum <= served.length + unknown, 'the key counts its updates');
  return {
    visits,
    served,
    unknown,
    getMsP90: getsMs[Math.floor(0.9 * getsMs.length)] ?? 0,
    rows: slow.rowsWritten - rowsWritten,
    requests: slow.requests - requests,
    isLockKept: !lock.signal.aborted,
  };
}
