import type { JoinEnvironment } from '../../../src/server/member/bootstrap/join_environment.ts';
import { memberConfig } from '../../../src/server/settings/member_config.ts';
import { MemoryTableStore } from '../../../src/server/state/store/memory_store.ts';
import { MetaTable } from '../../../src/server/storage/meta_table.ts';
import { Sql, type SqlValue } from '../../../src/server/storage/sql.ts';

const SLEEPS_MAX = 20;

/** A table with its rows in a map, which can outlive the instances of a member. */
export function fakeMetaTable(rows = new Map<string, SqlValue>()): MetaTable {
  const exec = (query: string, name: SqlValue = '', value: SqlValue = null) => {
    const key = String(name);
    if (query.startsWith('INSERT')) rows.set(key, value);
    const found = rows.get(key);
    const isFound = query.startsWith('SELECT') && found !== undefined;
    const toArray = () => (isFound ? [{ value: found }] : []);
    return { raw: () => [], toArray, rowsRead: 0, rowsWritten: 0 };
  };
  return new MetaTable(new Sql({ exec, databaseSize: 0 }));
}

/** What m2 of m1 and m2 may use before it runs. It sleeps no time, and at most 20 times. */
export function fakeJoinEnvironment(parts: Partial<JoinEnvironment> = {}): JoinEnvironment {
  let sleeps = 0;
  const ignore = () => {};
  const peerEvents = {
    received: ignore,
    unreachable: ignore,
    snapshotStatus: ignore,
    after: ignore,
    nextSlice: ignore,
    exchanged: ignore,
    failed: ignore,
    removed: ignore,
  };
  return {
    settings: memberConfig('c/m2', {
      ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2',
      PEER_SECRET: 's',
    }),
    meta: fakeMetaTable(),
    state: new MemoryTableStore(),
    log: ignore,
    resolver: null,
    peerEvents,
    fetch: async (url) => {
      throw new Error(`unexpected request to ${url}`);
    },
    connect: ({ url }) => ({
      request: async () => {
        throw new Error(`${url} does not respond`);
      },
    }),
    nowMs: () => 0,
    sleep: async () => {
      if (++sleeps > SLEEPS_MAX) throw new Error('the member waits for ever');
    },
    sync: async () => {},
    onIdentity: ignore,
    reportWaiting: ignore,
    reportFailure: ignore,
    restart: ignore,
    ...parts,
  };
}
