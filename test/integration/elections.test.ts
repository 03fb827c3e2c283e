import { once } from 'node:events';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import type { ClusterClock } from '../../src/testing/clock.ts';
import { blocksOf, read } from '../manual/markdown.ts';
import { builtModule } from '../support/testing/build.ts';

const { createCluster } = await builtModule();
const WAIT = { timeout: 30_000, interval: 10 };
const TTL = 60;
const RENEWAL_MS = (1_000 * TTL) / 3;

/** A member with a root password. `paths` gets the requests of `etcd`, but not of `operator`. */
async function started() {
  const cluster = await createCluster({ members: 1, variables: { ETCD_ROOT_PASSWORD: 'secret' } });
  onTestFinished(() => cluster.close());
  const [clock, service] = [cluster.clock as ClusterClock, cluster.service()];
  const paths: string[] = [];
  const fetch: typeof service.fetch = (url, init) => {
    paths.push(new URL(String(url)).pathname.slice('/v3/'.length));
    return service.fetch(url, init);
  };
  const etcd = new Etcd({ binding: { fetch }, clock });
  onTestFinished(() => etcd.close());
  const operator = cluster.client({ auth: { username: 'root', password: 'secret' } });
  const queue = (length: number) =>
    vi.waitFor(async () => {
      const { kvs } = await operator.getAll().prefix('a/').sort('Create', 'Ascend').response();
      expect(kvs).toHaveLength(length);
      return kvs;
    }, WAIT);
  return { cluster, clock, etcd, operator, paths, queue };
}

describe.each([
  ['lock', (etcd: Etcd) => etcd.lock('a').ttl(TTL).acquire()],
  ['election', (etcd: Etcd) => etcd.election('a', TTL).campaign('')],
])('in the queue of a %s', (_, enter) => {
  it.each(['lease', 'key'])('a waiter that loses its %s joins again', async (lost) => {
    const { etcd, operator, queue } = await started();
    const first = await enter(etcd);
    const second = enter(etcd);
    for (const { key, lease } of (await queue(2)).slice(1)) {
      await (lost === 'key' ? operator.delete().key(key) : operator.leaseById(lease).revoke());
    }
    await first[Symbol.asyncDispose]();
    const { fencingToken } = await second;
    expect(await queue(1)).toMatchObject([{ createRevision: fencingToken }]);
  });

  it('a winner whose key is deleted is told at its next renewal, and stops renewing', async () => {
    const { clock, etcd, operator, paths } = await started();
    const { key, signal } = await enter(etcd);
    await clock.advance(RENEWAL_MS + 1_000);
    expect(signal.aborted).toBe(false);
    await operator.delete().key(key);
    await clock.advance(RENEWAL_MS);
    expect(signal.reason).toMatchObject({ message: expect.stringMatching(/a\/\w+ was deleted/) });
    paths.length = 0;
    await clock.advance(RENEWAL_MS);
    expect(paths).toEqual([]);
  });

  it('only a winner that has to renew pays for that check', async () => {
    const { clock, etcd, paths } = await started();
    await enter(etcd);
    paths.length = 0;
    await clock.advance(RENEWAL_MS - 5_000);
    expect(paths).toEqual([]);
    await clock.advance(6_000);
    expect(paths).toEqual(['lease/keepalive', 'kv/range']);
  });
});

it('a leader and an observer of vacancies let the cluster sleep', async () => {
  const { clock, etcd, operator } = await started();
  const leaders = etcd.election('a').observe({ vacancies: true });
  await etcd.election('a', TTL).campaign('');
  await leaders.next();
  leaders.next().catch(() => {});
  const activeSeconds = async () =>
    Number(
      /^edgetcd_\w*active_seconds_total\S* (.*)/m.exec(await operator.maintenance.metrics())?.[1],
    );
  const before = await activeSeconds();
  await clock.advance(10 * RENEWAL_MS);
  expect((await activeSeconds()) - before).toBeLessThan(20);
});

it('a leader that is refused a proclamation is told at once', async () => {
  const { etcd, operator } = await started();
  const campaign = await etcd.election('a').campaign('');
  await operator.delete().key(campaign.key);
  await expect(campaign.proclaim('')).rejects.toThrow('not leader');
  expect(campaign.signal.aborted).toBe(true);
});

it('an observer learns that nobody leads, also across an outage and a compaction', async () => {
  const { cluster, etcd, operator, queue } = await started();
  const leaders = etcd.election('a').observe({ vacancies: true });
  const next = async () => {
    const { value } = await leaders.next();
    return value === null ? null : value?.string();
  };
  expect(await next()).toBeNull();
  const first = await operator.election('a').campaign('ann');
  expect(await next()).toBe('ann');
  const waiting = operator.election('a').campaign('bob');
  await queue(2);
  await first.proclaim('anna');
  expect(await next()).toBe('anna');
  await first.resign();
  expect(await next()).toBe('bob');
  await (await waiting).resign();
  expect(await next()).toBeNull();
  await cluster.stop('m1');
  await cluster.start('m1');
  await operator.election('a').campaign('eve');
  const { revision } = await operator.put('other', '');
  await operator.call('/v3/kv/compaction', { revision });
  expect(await next()).toBe('eve');
  await leaders.return();
});

it("the guide's server is listed and leads again after an outage", async () => {
  const { cluster, clock, etcd, operator } = await started();
  const code = blocksOf(read('docs/guide/elections.md'))[1]?.code ?? '';
  const body = code.replace(/^(import|const etcd) .*/gm, '');
  const log: string[] = [];
  const server = new Function('etcd', 'once', 'console', `return (async () => {${body}})()`);
  const ended = vi.fn();
  server(etcd, once, { log: (line: string) => log.push(line) }).catch(ended);
  await vi.waitFor(() => expect(log).toHaveLength(1), WAIT);
  await cluster.stop('m1');
  await clock.advance(15_000);
  expect(log[1]).toContain('no longer leads');
  await cluster.start('m1');
  // The leases from before the outage get their full time once more.
  await clock.advance(15_000);
  await vi.waitFor(async () => {
    await clock.advance(1_000);
    expect(log.at(-1)).toContain('leads with token');
    expect(await operator.getAll().prefix('servers/').count()).toBe(1);
  }, WAIT);
  expect((await operator.election('primary').leader()).string()).toBe('http://10.0.0.7:8080');
  expect(ended).not.toHaveBeenCalled();
});
