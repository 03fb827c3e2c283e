import { setTimeout as sleep } from 'node:timers/promises';
import type { Miniflare } from 'miniflare';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { DeploymentClient } from '../../src/cli/snapshot/deployment_client.ts';
import { restoreDeployment } from '../../src/cli/snapshot/restore_deployment.ts';
import { Etcd } from '../../src/client/index.ts';
import { Console } from '../../src/node/common/console.ts';
import { provenanceOf, READ } from '../../src/shared/api/freshness.ts';
import { READ_LEASE_WAIT_MS_MAX } from '../../src/shared/config/reads/read_lease.ts';
import { bundledDeployment } from '../support/deployment.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { Single } from '../support/state/single.ts';
import { encode } from './client.ts';
import { eventually } from './cluster.ts';
import { runEdgetcd } from './edgetcd.ts';

const TOKEN = 'the-token-of-the-operator-of-this-deployment';
const silent = new Console('error', { write: () => {} }, { write: () => {} });

let miniflare: Miniflare;
let origin = '';

beforeAll(async () => {
  const deployment = await bundledDeployment('edgetcd');
  const bindings = {
    ...deployment.bindings,
    EDGETCD_CLUSTERS: 'on',
    EDGETCD_OPERATOR_TOKEN: TOKEN,
    EDGETCD_REPLICAS: 'oc',
    ALLOW_NONE_AUTHENTICATION: 'yes',
    EDGETCD_FEATURE_DELAY: '0',
  };
  const options = { ...deployment, bindings, port: 0, cf: { continent: 'OC' } };
  miniflare = launchMiniflare(options);
  origin = (await miniflare.ready).origin;
});
afterAll(() => miniflare.dispose());

/** A named cluster with read leases of 500 ms on `flags/`. */
async function create(name: string, members: number) {
  const url = `${origin}/clusters/${name}`;
  const send = (method: string, path: string, body?: object, headers = {}) =>
    fetch(url + path, {
      method,
      headers: { authorization: `Bearer ${TOKEN}`, ...headers },
      body: JSON.stringify(body),
    });
  const run = (...args: string[]) =>
    runEdgetcd(url, [...args, '--token', TOKEN, '--command-timeout=60s']);
  /** @param member null: the isolate or a replica may answer */
  const read = async (member: string | null = null) => {
    const headers = { [READ]: 'leased', ...(member && { 'x-etcd-endpoint': member }) };
    const response = await send('POST', '/v3/kv/range', { key: encode('flags/n') }, headers);
    const { kvs } = (await response.json()) as { kvs?: { value: string }[] };
    const count = kvs?.[0] ? Number(atob(kvs[0].value)) : 0;
    return { isOk: response.ok, count, ...provenanceOf(response.headers) };
  };
  const seal = (member: string | null = null) =>
    eventually('a read lease', 30_000, async () => (await read(member)).readLeaseMs === 500);
  await send('PUT', '', { members });
  await eventually('the prefix is declared', 30_000, async () => {
    return (await run('read-lease', 'add', 'flags/', '--duration=500ms')).code === 0;
  });
  return { url, send, run, read, seal };
}

describe.concurrent('read leases in a deployment', () => {
  it('never show a value from before an acknowledged write', async ({ expect }) => {
    const { url, read, seal } = await create('busy', 3);
    const etcd = new Etcd({ endpoints: url, auth: { token: TOKEN }, timeoutMs: 60_000 });
    let [acknowledged, servedAlone, isDone] = [0, 0, false];
    const reader = async (member: string | null) => {
      for (; !isDone; await sleep(20)) {
        const floor = acknowledged;
        const { isOk, count, ageMs } = await read(member);
        if (isOk) expect(count).toBeGreaterThanOrEqual(floor);
        if (ageMs) servedAlone++;
      }
    };
    const writer = async () => {
      for (const member of ['m2', 'm3', 'm1']) {
        await seal(member);
        const before = servedAlone;
        await eventually('a copy answers alone', 30_000, async () => servedAlone > before);
        const large = etcd.put('flags/large', member.repeat(200_000));
        await Promise.all([etcd.increment('flags/n'), large, etcd.increment('flags/n')]);
        acknowledged += 2;
      }
      await seal();
    };
    const written = writer().finally(() => {
      isDone = true;
    });
    await Promise.all([written, ...['m1', 'm2', 'm3', null].map(reader)]);
    expect(await etcd.get('flags/n').number()).toBe(6);
    expect(await etcd.get('flags/large').string()).toBe('m1'.repeat(200_000));
    await expect(etcd.lock('flags/lock').acquire()).rejects.toThrow(/cannot have a lease/);
    await etcd.close();
  });

  it('end after a write that its client has given up, which has no effect', async ({ expect }) => {
    const { send, run, seal } = await create('lone', 1);
    await seal();
    const put = { key: encode('flags/n'), value: encode('1') };
    const late = await send('POST', '/v3/kv/put', put, { 'grpc-timeout': '300m' });
    expect(await late.json()).toMatchObject({ code: 4 });
    await eventually('the seal is open', 30_000, async () => {
      const { output } = await run('read-lease', 'list');
      return output === 'duration: 500ms, phase: open\n"flags/"\n';
    });
    expect((await run('get', 'flags/n')).output).toBe('');
    await seal();
    expect((await run('read-lease', 'remove', 'flags/')).output).toBe(
      'duration: 500ms, phase: open\n',
    );
  });

  // A busy machine only prolongs these waits.
  it.for(['restore', 'deletion'])('end before a %s', async (kind, { expect }) => {
    const { url, send, seal } = await create(kind, 1);
    await seal();
    const startMs = performance.now();
    if (kind === 'deletion') expect((await send('DELETE', '')).ok).toBe(true);
    else {
      const chunks = () => new Single().snapshotChunks();
      await restoreDeployment(new DeploymentClient([url], TOKEN), { chunks }, 0, silent);
    }
    expect(performance.now() - startMs).toBeGreaterThan(READ_LEASE_WAIT_MS_MAX);
  });
});
