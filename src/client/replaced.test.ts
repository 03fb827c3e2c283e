import { describe, expect, it } from 'vitest';
import { failure, hang, type Serve, Servers } from '../../test/support/client/fake_servers.ts';
import { type Etcd, EtcdClusterReplacedError } from './index.ts';

interface State {
  readonly cluster: string;
  readonly revision: number;
  /** The revision of the member that serves the watch, if it is behind the others. */
  readonly behind?: number;
  /** How many reads get no response, as without a quorum. */
  readonly silentReads?: number;
  /** The revisions of the events that the watch gets. Without them the connection is lost. */
  readonly events?: readonly number[];
}

/** A cluster that changes to the next state with each watch. */
function cluster(...states: readonly [State, ...State[]]): { etcd: Etcd; starts: number[] } {
  const starts: number[] = [];
  const stateNow = (): State => states[Math.max(0, starts.length - 1)] ?? (states.at(-1) as State);
  const header = (revision: number) => ({
    cluster_id: stateNow().cluster,
    revision: String(revision),
  });
  let reads = 0;
  const timeoutMs = states.some(({ silentReads }) => silentReads) ? 100 : 10_000;
  const serve: Serve = (path, { create_request = {} }, init) => {
    if (path !== '/v3/watch' && reads++ < (stateNow().silentReads ?? 0)) return hang(init);
    if (path !== '/v3/watch') return { header: header(stateNow().revision) };
    starts.push(Number((create_request as { start_revision?: string }).start_revision ?? 0));
    const { revision, behind = revision, events } = stateNow();
    const lines: object[] = [{ header: header(behind), created: true }];
    for (const at of events ?? []) {
      const kv = { key: btoa(`k${at}`), mod_revision: String(at) };
      lines.push({ header: header(at), events: [{ kv }] });
    }
    return new Response(lines.map((result) => `${JSON.stringify({ result })}\n`).join(''));
  };
  return { etcd: new Servers({ a: serve }).open({ timeoutMs }), starts };
}

async function revisions(etcd: Etcd, count: number, startRevision = 0): Promise<unknown> {
  const seen: unknown[] = [];
  const error = await failure(
    (async () => {
      for await (const { revision } of etcd.watch().startRevision(startRevision)) {
        seen.push(revision);
        if (seen.length === count) break;
      }
    })(),
  );
  return error === 'no error' ? seen : [...seen, error];
}

describe('a resumed watch', () => {
  it.each([
    ['another cluster', { cluster: '2', revision: 31 }],
    ['another cluster with a higher revision', { cluster: '2', revision: 90 }],
    ['a cluster with the same id and a lower revision', { cluster: '1', revision: 31 }],
  ])('throws when it finds %s', async (_, restored) => {
    const { etcd } = cluster({ cluster: '1', revision: 50, events: [51] }, restored);
    const [revision, error] = (await revisions(etcd, 2)) as [number, EtcdClusterReplacedError];
    expect([revision, error.revision]).toEqual([51, restored.revision]);
    expect(error).toBeInstanceOf(EtcdClusterReplacedError);
  });

  it('outlasts the timeout of calls at a member that lags behind without a quorum', async () => {
    const { etcd } = cluster(
      { cluster: '1', revision: 50, events: [51] },
      { cluster: '1', revision: 52, behind: 40, silentReads: 1, events: [52] },
    );
    expect(await revisions(etcd, 2)).toEqual([51, 52]);
  });

  it('continues at a member that lags behind', async () => {
    const { etcd, starts } = cluster(
      { cluster: '1', revision: 50, events: [51] },
      { cluster: '1', revision: 52, behind: 40, events: [52] },
    );
    expect(await revisions(etcd, 2)).toEqual([51, 52]);
    expect(starts).toEqual([0, 52]);
  });
});

describe('a new watch', () => {
  it('ignores the revisions of a replaced cluster', async () => {
    for (const id of ['1', '2']) {
      const { etcd } = cluster(
        { cluster: '1', revision: 50, events: [51] },
        { cluster: id, revision: 31, events: [32] },
      );
      expect(await revisions(etcd, 1)).toEqual([51]);
      expect(await revisions(etcd, 1)).toEqual([32]);
    }
  });

  it('throws if its start revision belongs to the replaced cluster', async () => {
    const { etcd } = cluster(
      { cluster: '1', revision: 50, events: [51] },
      { cluster: '2', revision: 60, events: [61] },
    );
    await revisions(etcd, 1);
    expect(await revisions(etcd, 1, 52)).toEqual([expect.any(EtcdClusterReplacedError)]);
    // After a read of the new cluster, the client can watch it from that revision.
    expect(await revisions(etcd, 1, 61)).toEqual([61]);
  });

  it('may start at a future revision', async () => {
    const { etcd } = cluster({ cluster: '1', revision: 50, events: [100] });
    expect(await revisions(etcd, 1, 100)).toEqual([100]);
  });
});
