import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Etcd, type EtcdOptions } from '../../src/client/index.ts';
import { freePort } from '../../src/node/supervisor/ports.ts';
import { sendSignal } from '../../src/node/supervisor/process.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { program } from '../support/node/program.ts';
import { encode } from './client.ts';
import { freeFirstPort, type RunningCluster, StartedProgram, Workshop } from './cluster.ts';
import { hasEtcdctl } from './etcdctl.ts';

/** A process whose disk stalls is as silent as one that is suspended. */

const PASSWORD = 'the-password-of-root';
const auth = { username: 'root', password: PASSWORD };
const TTL = 10;
/** The leader stalls for the longest time on record, and each other member for over a TTL. */
const STALLS_MS = [24_000, 12_000, 12_000];

const workshop = new Workshop();
const clients: Etcd[] = [];
const etcdctls: StartedProgram[] = [];
/** Their ports serve in place of a silent member. */
let fronted: RunningCluster;
/** Their ports stall with them, so the proxy, the bridge and the client must choose. */
let bare: RunningCluster;

beforeAll(async () => {
  const launch = async (flags: string[]) => {
    const [dataDir, port] = [workshop.dataDir(), await freeFirstPort()];
    return workshop.launch({ dataDir, port, flags, env: { ETCD_ROOT_PASSWORD: PASSWORD } });
  };
  fronted = await launch([]);
  bare = await launch(['--grpc=false']);
}, 100_000);

afterAll(async () => {
  for (const client of clients) client.close();
  // After another signal, etcdctl would wait until it has released its lock.
  await Promise.all(etcdctls.map((etcdctl) => etcdctl.stop('SIGKILL')));
  await workshop.clear();
}, 30_000);

function connect(endpoints: EtcdOptions['endpoints'] & {}, options: EtcdOptions = {}): Etcd {
  const client = new Etcd({ endpoints, auth, ...options });
  clients.push(client);
  return client;
}

/**
 * Takes a lock by etcd's own client, over gRPC. On a busy machine a call may time out before any
 * stall. etcdctl then exits, because it repeats no write, so it is started again.
 */
async function holdByGrpc(name: string, endpoint: string): Promise<void> {
  const flags = ['--endpoints', endpoint, '--user', `root:${PASSWORD}`, '--dial-timeout', '20s'];
  const endMs = Date.now() + 30_000;
  for (;;) {
    const etcdctl = new StartedProgram('etcdctl', [...flags, 'lock', `--ttl=${TTL}`, name]);
    etcdctls.push(etcdctl);
    try {
      return await etcdctl.waitFor(new RegExp(`^${name}/`, 'm'), endMs - Date.now());
    } catch (error) {
      const wasUnavailable = !etcdctl.running && etcdctl.output.includes('code = Unavailable');
      if (!wasUnavailable || Date.now() >= endMs) throw error;
    }
  }
}

/**
 * Suspends each member in turn. The locks stay, and the work ends before the stall does.
 * @param holders each of them takes a lock
 * @param grpcEndpoints etcdctl takes a lock at each of them
 */
async function stallEach(
  cluster: RunningCluster,
  holders: readonly Etcd[],
  grpcEndpoints: readonly string[],
  work: (member: number) => Promise<() => Promise<unknown>>,
): Promise<void> {
  const etcd = connect(cluster.endpoints);
  const byGrpc = hasEtcdctl ? grpcEndpoints : [];
  const [locks] = await Promise.all([
    Promise.all(holders.map((it, i) => it.lock(`held/${i}`).ttl(TTL).acquire())),
    ...byGrpc.map((endpoint, i) => holdByGrpc(`held/grpc ${i}`, endpoint)),
  ]);
  const keys = () => etcd.getAll().prefix('held/').keys();
  const before = await keys();
  expect(before).toHaveLength(holders.length + byGrpc.length);
  const { members } = await etcd.call('/v3/cluster/member/list', {});
  const { leader } = await etcd.call('/v3/maintenance/status', {});
  const first = cluster.names.indexOf(members.find(({ ID }) => ID === leader)?.name ?? '');
  for (const [i, stallMs] of STALLS_MS.entries()) {
    const member = (first + i) % 3;
    const during = await work(member);
    const pid = cluster.memberPid(`m${member + 1}`);
    sendSignal(pid, 'SIGSTOP');
    try {
      const counted = holders.map((it, door) =>
        it
          .increment(`count/${door}`)
          .then(null, (error) => expect.fail(`client ${door}: ${error}`)),
      );
      const done = Promise.all([during(), ...counted]).then(() => 'done');
      const over = sleep(stallMs);
      expect(await Promise.race([done, over]), `m${member + 1} stalls`).toBe('done');
      await over;
    } finally {
      sendSignal(pid, 'SIGCONT');
    }
    await sleep(3_000);
    expect(await keys()).toEqual(before);
  }
  expect(locks.filter(({ signal }) => signal.aborted)).toEqual([]);
  const counts = await etcd.getAll().prefix('count/').strings();
  expect(Object.values(counts)).toEqual(holders.map(() => `${STALLS_MS.length}`));
}

/**
 * Plain HTTP, with a header that no session carries. A waiter joins the queue before the stall.
 * @returns the work for the stall
 */
async function plainCalls(url: string, etcd: Etcd, round: number) {
  const login = JSON.stringify({ name: 'root', password: PASSWORD });
  const { token } = (await (
    await fetch(`${url}/v3/auth/authenticate`, { method: 'POST', body: login })
  ).json()) as { token: string };
  let hasRepeated = false;
  const post = async (path: string, body: object, more = {}): Promise<Record<string, unknown>> => {
    const headers = { authorization: token, 'x-plain': '1', ...more };
    const response = await fetch(url + path, {
      method: 'POST',
      body: JSON.stringify(body),
      headers,
    });
    const text = await response.text();
    // A keepalive waits only three election timeouts for a leader, and a split vote takes longer.
    const isEarly = path.endsWith('keepalive') && text.includes('etcdserver: no leader');
    if (isEarly && !hasRepeated) {
      hasRepeated = true;
      return post(path, body, more);
    }
    expect(response.status, `${path}: ${text}`).toBe(200);
    return JSON.parse(text);
  };
  const [name, key] = [`queue/${round}`, encode(`plain/${round}`)];
  const held = await etcd.lock(name).ttl(60).acquire();
  const { ID } = await post('/v3/lease/grant', { TTL: 60 });
  // In the first round the member has sent the head of its response.
  const accept = `application/json; heartbeats=${round === 0}`;
  const waiter = post('/v3/lock/lock', { name: encode(name), lease: ID }, { accept });
  await sleep(round === 0 ? 6_000 : 500);
  return async () => {
    const put = post('/v3/kv/put', { key }, { 'idempotency-key': `key ${round}` });
    await Promise.all([put, post('/v3/lease/keepalive', { ID }), held.release()]);
    expect(await post('/v3/kv/range', { key })).toMatchObject({ kvs: [{ version: '1' }] });
    await post('/v3/lock/unlock', { key: (await waiter)['key'] });
  };
}

test.concurrent('the port of a stalled member keeps locks, and serves', async () => {
  const { endpoints } = fronted;
  const transports = ['fetch', 'session'] as const;
  const holders = endpoints.flatMap((url) =>
    transports.map((it) => connect(url, { transport: it })),
  );
  let round = 0;
  await stallEach(fronted, holders, endpoints, (member) =>
    plainCalls(must(endpoints[member], 'a port'), connect(endpoints), round++),
  );
  expect(await connect(endpoints).getAll().prefix('queue/').keys()).toEqual([]);
});

test.concurrent('so do the proxy, the bridge and a client with several endpoints', async () => {
  const { endpoints } = bare;
  const proxy = await workshop.proxy(await freePort(), ['--endpoints', endpoints.join()]);
  const bridge = `127.0.0.1:${await freePort()}`;
  // The second attempt of a call meets a member that is down.
  const listed = endpoints.toSpliced(1, 0, `http://127.0.0.1:${await freePort()}`);
  const flags = ['--endpoints', listed.join(), '--listen', bridge];
  await workshop
    .program(process.execPath, [program, 'grpc-proxy', ...flags])
    .waitFor(/127/, 20_000);
  const holders = [proxy, endpoints].flatMap((to) =>
    (['fetch', 'session'] as const).map((transport) => connect(to, { transport })),
  );
  holders.push(connect(`http://${bridge}`, { transport: 'fetch' }));
  let round = 0;
  await stallEach(bare, holders, [bridge], () => plainCalls(proxy, connect(endpoints), round++));
  expect(await connect(endpoints).getAll().prefix('queue/').keys()).toEqual([]);
});
