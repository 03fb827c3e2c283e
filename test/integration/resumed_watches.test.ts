import { describe, expect, it, onTestFinished } from 'vitest';
import type { Cluster } from '../../src/testing/index.ts';
import { builtModule } from '../support/testing/build.ts';

const { createCluster } = await builtModule();

/** A cluster at revision 2, of which a majority is stopped. */
async function inOutage(members: 1 | 3): Promise<Cluster> {
  const cluster = await createCluster({ members });
  onTestFinished(() => cluster.close());
  await cluster.client().put('k', '');
  for (const member of cluster.members.slice(0, 2)) await cluster.stop(member);
  return cluster;
}

/** The status and the first event that an EventSource gets when it reconnects. */
async function reconnect({ binding, clock }: Cluster, id: number): Promise<string> {
  const headers = { accept: 'text/event-stream', 'last-event-id': String(id) };
  let isAnswered = false;
  const asked = binding.fetch('http://etcd/v3/watch?key_utf8=k', { headers }).finally(() => {
    isAnswered = true;
  });
  while (!isAnswered) {
    await clock.advance(500);
    await new Promise((soon) => setTimeout(soon));
  }
  const { status, body } = await asked;
  for await (const bytes of body as AsyncIterable<Uint8Array>) {
    return `${status} ${/^event: (.*)/m.exec(Buffer.from(bytes).toString())?.[1]}`;
  }
  return String(status);
}

describe('an EventSource that reconnects in an outage', () => {
  it.each([
    ['gets no status that would end it', 1, 2, 'created'],
    ['learns afterwards that the cluster has lost its revision', 3, 1_000, 'compacted'],
  ] as const)('%s', async (_, members, id, event) => {
    const cluster = await inOutage(members);
    expect(await reconnect(cluster, id)).toBe('200 error');
    for (const member of cluster.members.slice(0, 2)) await cluster.start(member);
    await cluster.leader();
    expect(await reconnect(cluster, id)).toBe(`200 ${event}`);
  });
});
