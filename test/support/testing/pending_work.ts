import { isWrite } from '../../../src/cli/conditions/output_gate.ts';
import { override, replaced } from '../../../src/cli/conditions/override.ts';
import { ANONYMOUS } from '../../../src/shared/api/call.ts';
import { limits } from '../../../src/shared/config.ts';
import { PAGE_BYTES } from '../../../src/shared/lib/sqlite_pages.ts';
import type { WorkerModule } from '../../../src/testing/platform/worker_module.ts';
import { fakeBucket, withDigests } from './bucket.ts';
import type { Release } from './site.ts';
import { type SlowOptions, SlowSite } from './slow_site.ts';

const MINUTE_MS = 60_000;
const ALARM_RETRY_MS = 2_000;
const ROOT = { ...ANONYMOUS, admission: { role: 'root', issuedMs: null, expiresMs: null } };
const LOGIN = '/v3/auth/authenticate';
const KEY = btoa('key');

type Member = { alarm(info?: object): Promise<void> };
type MemberClass = new (ctx: DurableObjectState, env: object) => Member;

/** A write that gives a task a time. */
export interface Work {
  readonly variables?: Readonly<Record<string, string>>;
  before?(store: Store): Promise<unknown>;
  write(store: Store): Promise<unknown>;
  /** With the slack of the task, and the repeat of a backup that a reset has cut off. */
  readonly withinMs: number;
  isDone(store: Store): Promise<boolean>;
  /** Otherwise `isDone` must write no entry, by which it could do the work itself. */
  readonly mayWake?: true;
}

/** Each of these writes finds a new instance. */
async function earlierWrites(store: Store): Promise<void> {
  for (const key of 'ab') await store.put({ key: btoa(key) }).then(() => store.rest());
}

const backup: Work = {
  variables: { EDGETCD_BACKUP_INTERVAL: '1h' },
  write: (store) => store.put(),
  withinMs: 85 * MINUTE_MS,
  mayWake: true,
  async isDone(store) {
    const names = [...store.backups.names].join();
    return names.includes(`-r${(await store.get()).header.revision}-`);
  },
};

const expiry: Work = {
  write: (store) => store.put({ ttl_ms: MINUTE_MS }),
  withinMs: 21 * MINUTE_MS,
  isDone: async (store) => (await store.get()).kvs === undefined,
};

const compaction: Work = {
  variables: { ETCD_AUTO_COMPACTION_RETENTION: '2h' },
  write: (store) => store.put(),
  // etcd compacts once an hour.
  withinMs: 205 * MINUTE_MS,
  async isDone(store) {
    const { header } = await store.get();
    return /compacted/.test((await store.get({ revision: header.revision - 1 })).message);
  },
};

export const WORK = {
  key: expiry,
  replacedKey: {
    ...expiry,
    before: (store) => store.put({ ttl_ms: 1_000 }).then(() => store.rest()),
    write: (store) => store.put({ ttl_ms: 25 * MINUTE_MS }),
    withinMs: 41 * MINUTE_MS,
  },
  lease: {
    write: (store) => store.call('/v3/lease/grant', { TTL: 20 }),
    withinMs: MINUTE_MS,
    // A late wake would give the lease more time, so this one cannot end it.
    mayWake: true,
    isDone: async (store) =>
      Object.keys(await store.call('/v3/lease/leases', {})).join() === 'header',
  },
  token: {
    variables: {
      ALLOW_NONE_AUTHENTICATION: 'no',
      EDGETCD_CLUSTERS: 'off',
      ETCD_ROOT_PASSWORD: 'secret',
    },
    write: (store) => store.call(LOGIN, { name: 'root', password: 'secret' }),
    withinMs: 21 * MINUTE_MS,
    // Without a table, the token is still only in the log, unless a reset has lost the login.
    isDone: async (store) => store.isEmpty('token') ?? !store.answered.has(LOGIN),
  },
  firstBackup: backup,
  furtherBackup: { ...backup, before: earlierWrites },
  firstCompaction: compaction,
  furtherCompaction: { ...compaction, before: earlierWrites },
} satisfies Record<string, Work>;

/** A store that sleeps beside a key of 30 days, so that it has an alarm which is too late. */
export class Store {
  readonly backups = fakeBucket();
  /** The paths of the calls that have had a response. */
  readonly answered = new Set<string>();
  /** Called when a member writes, and when it has handled an alarm. */
  onStep = () => {};
  slow!: SlowSite;
  /** The storage of the members that are handling an alarm. */
  readonly #ringing = new Set<DurableObjectStorage>();
  #release: Release;
  #entries = 0;
  #resets = 0;

  private constructor(release: Release) {
    this.#release = release;
  }

  static run<T>(
    release: Release,
    options: SlowOptions,
    program: (store: Store) => Promise<T>,
  ): Promise<T> {
    const store = new Store(release);
    const variables = { EDGETCD_BACKUP_INTERVAL: '0', ...options.variables };
    const observed = withDigests((globals) => store.#observed(store.#release(globals)));
    return SlowSite.run(observed, { ...options, variables }, async (slow) => {
      store.slow = slow;
      const etcd = slow.site.client({ binding: slow.site.roleBinding('root') });
      await etcd.put('far', '', { ttl: 30 * 86_400 });
      // The slack is longest just after the start of a period.
      await slow.sleep(300 * MINUTE_MS - (Date.now() % limits.sweepMs) + 5_000);
      return program(store);
    });
  }

  /** @returns whether the work is done on time, although no request follows the program */
  static isOnTime(
    release: Release,
    work: Work,
    options: SlowOptions,
    program: (store: Store) => Promise<void>,
  ): Promise<boolean> {
    const variables = { ...work.variables, ...options.variables };
    return Store.run(release, { ...options, variables }, async (store) => {
      await work.before?.(store);
      await Promise.all([program(store), store.slow.sleep(work.withinMs)]);
      store.onStep = () => {};
      const entries = store.#entries;
      return (await work.isDone(store)) && (work.mayWake ?? store.#entries === entries);
    });
  }

  /** Calls the member itself, because a gateway would repeat the call. */
  async call(path: string, request: object) {
    const { body } = await this.slow.site.stub('m1').call(path, JSON.stringify(request), ROOT);
    this.answered.add(path);
    return JSON.parse(body);
  }

  put(request: object = {}) {
    return this.call('/v3/kv/put', { key: KEY, ...request });
  }

  get(request: object = {}) {
    return this.call('/v3/kv/range', { key: KEY, ...request });
  }

  /** Lets the platform evict the members. */
  rest(): Promise<void> {
    return this.slow.sleep(MINUTE_MS);
  }

  /** Whether this table of the state has no rows. Null if no flush has created it. */
  isEmpty(table: string): boolean | null {
    const { database } = this.slow.site.object('m1');
    const name = database.tableNames().find((each) => each.match(`^state_${table}_\\d+$`));
    return name === undefined ? null : database.table(name).bytes === PAGE_BYTES;
  }

  /** Ends all members. The platform repeats an alarm whose handler has set no other. */
  async reset(release = this.#release): Promise<void> {
    for (const storage of this.#ringing)
      if ((await storage.getAlarm()) === null) await storage.setAlarm(Date.now() + ALARM_RETRY_MS);
    this.#ringing.clear();
    this.#resets++;
    this.#release = release;
    this.slow.deploy();
  }

  #observed(worker: WorkerModule): WorkerModule {
    const store = this;
    const hooked = new WeakSet<object>();
    class EtcdMember extends (worker.EtcdMember as unknown as MemberClass) {
      readonly #storage: DurableObjectStorage;

      constructor(ctx: DurableObjectState, env: object) {
        // An object that was evicted gets the same context again.
        if (!hooked.has(ctx)) override(ctx, { storage: store.#observedStorage(ctx.storage) });
        hooked.add(ctx);
        super(ctx, { ...env, BACKUPS: store.backups.bucket });
        this.#storage = ctx.storage;
      }

      override async alarm(info?: object): Promise<void> {
        store.#ringing.add(this.#storage);
        await super.alarm(info);
        store.#ringing.delete(this.#storage);
        store.onStep();
      }
    }
    return { default: worker.default, EtcdMember } as unknown as WorkerModule;
  }

  #observedStorage(storage: DurableObjectStorage): DurableObjectStorage {
    const setAlarm = (atMs: number) => storage.setAlarm(atMs).then(() => this.onStep());
    const exec = (query: string, ...values: unknown[]) => {
      if (query.includes('INTO log_')) this.#entries++;
      if (isWrite(query)) this.onStep();
      return storage.sql.exec(query, ...values);
    };
    // Otherwise an instance that has ended would go on when its write is durable.
    const resets = this.#resets;
    const sync = () => storage.sync().then(() => resets === this.#resets || new Promise(() => {}));
    return replaced(storage, { sync, setAlarm, sql: replaced(storage.sql, { exec }) });
  }
}
