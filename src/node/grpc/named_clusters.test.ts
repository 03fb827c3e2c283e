import { expect, test } from 'vitest';
import { FakeCluster } from '../../../test/support/node/fake_cluster.ts';
import { Code } from '../../shared/api/errors/error.ts';
import { NamedClusters } from './named_clusters.ts';

function fakeClusters(clustersMax: number) {
  const opened = new Map<string, FakeCluster>();
  const clusters = new NamedClusters((name) => {
    const cluster = new FakeCluster();
    opened.set(name, cluster);
    return cluster;
  }, clustersMax);
  return { clusters, opened };
}

test('each cluster keeps its own connections and shared watches', () => {
  const { clusters, opened } = fakeClusters(2);
  const [a, b] = [clusters.of('a'), clusters.of('b')];
  expect(clusters.of('a')).toBe(a);
  expect([a.upstream, a.broadcasts.upstream]).toEqual([opened.get('a'), opened.get('a')]);
  expect(b.broadcasts.upstream).toBe(opened.get('b'));
  expect(a.broadcasts).not.toBe(b.broadcasts);
});

test('the idle cluster that was not called for the longest time makes room', () => {
  const { clusters, opened } = fakeClusters(3);
  for (const name of ['a', 'b', 'c', 'a']) clusters.of(name);
  const closed = () => [...opened].flatMap(([name, { isClosed }]) => (isClosed ? [name] : []));
  clusters.of('d');
  expect(closed()).toEqual(['b']);
  (opened.get('c') as FakeCluster).isIdle = false;
  clusters.of('e');
  expect(closed()).toEqual(['a', 'b']);
});

test('a further cluster is rejected while all others have pending calls', () => {
  const { clusters, opened } = fakeClusters(1);
  clusters.of('a');
  (opened.get('a') as FakeCluster).isIdle = false;
  expect(() => clusters.of('b')).toThrow(
    expect.objectContaining({
      code: Code.resourceExhausted,
      message: expect.stringContaining('1 named clusters are pending'),
    }),
  );
  expect(opened.get('a')?.isClosed).toBe(false);
  clusters.close();
  expect(opened.get('a')?.isClosed).toBe(true);
});

test('an invalid name is rejected, and every name where the bridge serves one cluster', () => {
  const { clusters, opened } = fakeClusters(1);
  expect(() => clusters.of('a/b')).toThrow('the name of a cluster consists of letters');
  expect(opened.size).toBe(0);
  expect(() => new NamedClusters(null).of('a')).toThrow('this bridge serves a single cluster');
});
