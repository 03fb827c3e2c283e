import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { backupName } from '../../src/shared/api/backup/backup.ts';
import { BUMP_REVISION, RESTORED_REVISION_MAX } from '../../src/shared/config/restore.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { runHere, scratchDirectory } from '../support/cli/run.ts';
import { sped } from '../support/testing/backups.ts';
import { fakeBucket, withDigests } from '../support/testing/bucket.ts';
import { OPERATOR_TOKEN, type Release, releaseOf, Site } from '../support/testing/site.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const PASSWORD = 'the-password-of-root';
const release = withDigests(await releaseOf());

type Bucket = ReturnType<typeof fakeBucket>;

/** Gives the namespace the ids of one Worker, as the platform does. */
function deployedAs(name: string): Release {
  const named = <Env extends object>(env: Env) => {
    Object.assign(Reflect.get(env, 'MEMBER') as object, { idFromName: () => name });
    return env;
  };
  return (globals) => {
    const worker = release(globals);
    return {
      ...worker,
      default: {
        ...worker.default,
        fetch: (request, env, context) => worker.default.fetch(request, named(env), context),
      },
      EtcdMember: new Proxy(worker.EtcdMember, {
        construct: (Member, [state, env]) => new Member(state, named(env)),
      }),
    };
  };
}

/** A closed deployment with a root password and a bucket. */
class Worker extends Site {
  constructor(name: string, { bucket }: Bucket, variables: object = {}, members = 1) {
    super(deployedAs(name), members, {
      ALLOW_NONE_AUTHENTICATION: '',
      EDGETCD_CLUSTERS: 'on',
      ETCD_ROOT_PASSWORD: PASSWORD,
      BACKUPS: bucket as never,
      ...variables,
    });
  }

  get clusters() {
    return this.client({ auth: { token: OPERATOR_TOKEN } }).clusters;
  }

  /** @param cluster empty for the default one */
  at(cluster = '') {
    return this.client(
      cluster
        ? { cluster, auth: { token: OPERATOR_TOKEN } }
        : { binding: this.roleBinding('root') },
    );
  }

  put(value: string, cluster = '') {
    return this.hurry(this.at(cluster).put('key', value));
  }

  get(cluster = '') {
    return this.hurry(this.at(cluster).get('key').string());
  }

  async run(...words: string[]) {
    const environment = words.includes('--user') ? {} : { EDGETCD_OPERATOR_TOKEN: OPERATOR_TOKEN };
    return sped(this, runHere([...words, '--endpoints', await this.url()], { environment }));
  }

  async restore(...flags: string[]): Promise<string> {
    const { code, output, errors } = await this.run('restore', ...flags);
    if (code !== 0) throw new Error(output + errors);
    return output;
  }
}

/** The scheduled backups of the default cluster, or of a named one. */
function backupsIn({ names }: Bucket, cluster = ''): string[] {
  const folder = `edgetcd/${cluster && `clusters/${cluster}/`}2`;
  return [...names].filter((name) => name.startsWith(folder) && name.endsWith('.snapshot'));
}

const lastIn = (bucket: Bucket, cluster = '') =>
  must(backupsIn(bucket, cluster).at(-1), 'a backup');

describe.each([1, 3])('a restore of %i members', (members) => {
  it('says what it replaces, saves that, and a backup follows', async () => {
    const bucket = fakeBucket();
    await using shop = new Worker('shop', bucket, {}, members);
    await shop.put('saved');
    await shop.clock.advance(HOUR_MS);
    await shop.put('unsaved');
    await shop.clock.advance(HOUR_MS);
    const before = lastIn(bucket);
    const told = /has revision 2 of \S+Z, [\d,]+ bytes\nreplacing revision 3 of \S+Z, [\d,]+ bytes/;
    expect(await shop.restore('--backup', 'latest', '--dry-run')).toMatch(told);
    expect(await shop.get()).toBe('unsaved');

    const output = await shop.restore('--backup', 'latest', '--bump-revision', '5');
    expect(output.split(/ha(?:s|ve) stopped/)[0]).toMatch(told);
    await shop.clock.advance(10_000);
    const after = lastIn(bucket);
    expect([await shop.get(), after === before]).toEqual(['saved', false]);

    for (const value of ['a', 'b', 'c']) {
      await shop.put(value);
      await shop.clock.advance(40 * DAY_MS);
    }
    expect([before, after].map((name) => bucket.names.has(name))).toEqual([true, false]);
    await shop.restore(
      '--backup',
      must(/undo: edgetcd restore --backup=(\S+)/.exec(output)?.[1], 'the way back'),
    );
    expect(await shop.get()).toBe('unsaved');
  });
});

describe('a restore counts from the highest revision in the bucket', () => {
  /** Restores a backup, and writes until the bucket has a later one. */
  async function restoreAndGoOn(shop: Worker, bucket: Bucket, cluster: string) {
    const target = cluster ? ['--cluster', cluster] : [];
    const file = join(scratchDirectory(), 'backup.db');
    await shop.put('old', cluster);
    await shop.clock.advance(HOUR_MS);
    const backup = lastIn(bucket, cluster);
    expect(await shop.run('snapshot', file, ...target)).toMatchObject({ code: 0 });
    await shop.restore('--backup', backup, ...target);
    for (const value of ['a', 'b']) await shop.put(value, cluster);
    const { revision: seen } = await shop.put('last', cluster);
    await shop.clock.advance(DAY_MS + HOUR_MS);
    return { seen, backup: ['--backup', backup, ...target], file: ['--snapshot', file, ...target] };
  }

  it.each([
    ['backup', ''],
    ['file', ''],
    ['backup', 'room'],
    ['file', 'room'],
  ] as const)('of a lost Worker, for an older %s of the cluster "%s"', async (source, cluster) => {
    const bucket = fakeBucket();
    let earlier: Awaited<ReturnType<typeof restoreAndGoOn>>;
    {
      await using lost = new Worker('shop', bucket);
      earlier = await restoreAndGoOn(lost, bucket, cluster);
    }
    await using shop = new Worker('shop-again', bucket);
    await shop.put('of a visitor', cluster);
    await shop.restore(...earlier[source]);
    expect(await shop.get(cluster)).toBe('old');
    expect((await shop.put('next', cluster)).revision).toBe(earlier.seen + BUMP_REVISION + 1);
  });

  it('of a deleted cluster of that name', async () => {
    const bucket = fakeBucket();
    await using shop = new Worker('shop', bucket);
    const { seen, backup } = await restoreAndGoOn(shop, bucket, 'room');
    await shop.hurry(shop.clusters.delete('room'));
    await shop.clock.advance(HOUR_MS);
    await shop.hurry(shop.clusters.create('room'));
    await shop.restore(...backup);
    expect((await shop.put('next', 'room')).revision).toBe(seen + BUMP_REVISION + 1);
  });

  it('with --all, where only a replaced state has it', async () => {
    const bucket = fakeBucket();
    {
      await using lost = new Worker('shop', bucket);
      for (const cluster of ['', 'room']) await lost.put('old', cluster);
      await lost.clock.advance(HOUR_MS);
    }
    bucket.names.add(backupName('edgetcd', 0, 'r7000-0', '', 'replaced'));
    bucket.names.add(backupName('edgetcd/clusters/room', 0, 'r500-0', '', 'replaced'));
    await using shop = new Worker('shop-again', bucket);
    await shop.clock.advance(DAY_MS);
    await shop.restore('--all', '--bump-revision', '10');
    expect((await shop.put('next')).revision).toBe(7_011);
    expect((await shop.put('next', 'room')).revision).toBe(511);
  });

  it('but neither a bucket that fails nor a revision at the limit prevents it', async () => {
    const bucket = fakeBucket();
    await using shop = new Worker('shop', bucket);
    const { file } = await restoreAndGoOn(shop, bucket, '');
    const extreme = backupName('edgetcd', 0, `r${RESTORED_REVISION_MAX}-0`, '', 'replaced');
    bucket.names.add(extreme);
    const warns = (text: string) => ({ code: 0, errors: expect.stringContaining(text) });
    expect(await shop.run('restore', ...file)).toMatchObject(warns(`not count from ${extreme}`));
    await shop.clock.advance(HOUR_MS);
    const { revision } = await shop.put('unsaved');
    vi.spyOn(bucket.bucket, 'list').mockRejectedValueOnce(new Error('list: denied (10003)'));
    expect(await shop.run('restore', ...file)).toMatchObject(warns('not count from the backups'));
    expect((await shop.put('next')).revision).toBe(revision + BUMP_REVISION + 1);
  });
});

describe('a dry run names the prefixes whose leases end', () => {
  async function hold(shop: Worker, name: string, cluster = ''): Promise<void> {
    const etcd = shop.at(cluster);
    const { ID: lease } = await shop.hurry(etcd.call('/v3/lease/grant', { TTL: 864_000 }));
    await shop.hurry(etcd.call('/v3/lock/lock', { name: utf8(name), lease }));
  }

  it('in a backup of the bucket, which the command does not fetch for a script', async () => {
    const bucket = fakeBucket();
    await using shop = new Worker('shop', bucket);
    await hold(shop, 'jobs/nightly');
    await shop.clock.advance(HOUR_MS / 4);
    const backup = ['--backup', lastIn(bucket)];
    expect(await shop.restore(...backup, '--dry-run')).toContain('prefixes:\n  "jobs/nightly/"\n');
    const get = vi.spyOn(bucket.bucket, 'get').mockRejectedValueOnce(new Error('denied (10003)'));
    expect(await shop.restore(...backup, '--dry-run')).toMatch(/prefixes are unknown: .*denied/);
    get.mockClear();
    const { output, errors } = await shop.run('restore', ...backup);
    expect(output).toContain('has ended 1 lease');
    expect(errors).toMatch(/--dry-run names the prefixes\nFirst stop all work/);
    // A member reads a range at a time.
    expect(get.mock.calls.filter(([, options]) => !options?.range)).toEqual([]);
  });

  it('in each cluster of a lost Worker, also in the bucket of a jurisdiction', async () => {
    const [bucket, variables] = [fakeBucket(), { BACKUPS_EU: fakeBucket().bucket }];
    {
      await using lost = new Worker('shop', bucket, variables);
      await lost.hurry(lost.clusters.create('eu', { jurisdiction: 'eu' }));
      for (const cluster of ['', 'eu', 'room']) await hold(lost, `of ${cluster}`, cluster);
      await lost.put('no lock', 'plain');
      await lost.clock.advance(HOUR_MS / 4);
    }
    await using shop = new Worker('shop-again', bucket, variables);
    await shop.clock.advance(DAY_MS);
    const plan = await shop.restore('--all', '--dry-run');
    expect(plan.match(/^\S+ +".*"$/gm)?.sort()).toEqual([
      '(default):   "of /"',
      'eu:   "of eu/"',
      'room:   "of room/"',
    ]);
  });
});

it('a restore says so and goes on if the bucket refuses the replaced state', async () => {
  const bucket = fakeBucket();
  await using shop = new Worker('shop', bucket);
  await shop.put('saved');
  await shop.clock.advance(HOUR_MS);
  await shop.put('unsaved');
  vi.spyOn(bucket.bucket, 'put').mockRejectedValue(new Error('put: denied (10003)'));
  expect(await shop.restore('--backup', 'latest')).toContain('is not saved: m1: put: denied');
  expect(await shop.get()).toBe('saved');
});

it('a backup restores into another cluster, and a snapshot says that it lacks that one', async () => {
  const bucket = fakeBucket();
  await using shop = new Worker('shop', bucket);
  const file = join(scratchDirectory(), 'backup.db');
  const warns = async (...flags: string[]) => {
    const { code, output } = await shop.run('snapshot', file, ...flags);
    expect(code).toBe(0);
    return output.includes('leaves out the named clusters');
  };
  await shop.put('of the default');
  expect(await warns()).toBe(false);
  await shop.put('of a', 'a');
  await shop.clock.advance(HOUR_MS);
  await shop.hurry(shop.clusters.create('rehearsal'));
  for (const source of ['a', '']) {
    await shop.restore('--cluster', 'rehearsal', '--backup', lastIn(bucket, source));
    expect(await shop.get('rehearsal')).toBe(await shop.get(source));
  }
  await expect(shop.restore('--backup', 'edgetcd/notes.txt')).rejects.toThrow('has no backup');
  expect([
    await warns(),
    await warns('--user', `root:${PASSWORD}`),
    await warns('--cluster', 'a'),
  ]).toEqual([true, true, false]);
});

it('the first keys, and the rest of a first import, do not wait a day', async () => {
  const bucket = fakeBucket();
  await using shop = new Worker('shop', bucket);
  await shop.get();
  for (const [writes, saved] of [
    [0, 1],
    [1, 2],
    [20, 22],
    [20, 22],
  ] as const) {
    for (let i = 0; i < writes; i++) await shop.put('a');
    await shop.clock.advance(HOUR_MS / 4);
    expect(lastIn(bucket)).toContain(`-r${saved}-`);
  }
});

describe('after the loss of a Worker', () => {
  const EDGETCD_CLUSTER_TEMPLATE = JSON.stringify({
    roles: { reader: [{ permType: 'READ', key_utf8: '', prefix: true }] },
  });
  const KEPT = ['', 'again', 'eu', 'large', 'plain', 'visited', 'young'];

  /** The backup of its directory has neither `young` nor the deletion of `late`. */
  async function lose() {
    const [bucket, eu] = [fakeBucket(), fakeBucket()];
    const variables = { BACKUPS_EU: eu.bucket, EDGETCD_CLUSTER_TEMPLATE };
    await using shop = new Worker('shop', bucket, variables);
    const { clusters, clock } = shop;
    for (const name of ['again', 'early', 'late']) await shop.put('deleted', name);
    await clock.advance(HOUR_MS);
    for (const name of ['again', 'early']) await shop.hurry(clusters.delete(name));
    await shop.hurry(clusters.create('again'));
    await shop.hurry(clusters.create('eu', { jurisdiction: 'eu' }));
    await shop.hurry(clusters.create('large', { members: 3 }));
    await shop.hurry(clusters.create('visited', { limits: { watchers: 7 }, roles: {} }));
    await shop.hurry(clusters.create('empty', { roles: {} }));
    for (const name of KEPT.slice(0, -1)) await shop.put(`of ${name}`, name);
    await clock.advance(DAY_MS + HOUR_MS);
    await shop.put('of young', 'young');
    await clock.advance(HOUR_MS);
    await shop.hurry(clusters.delete('late'));
    const replace = async (name = 'shop-again') => {
      const worker = new Worker(name, bucket, variables);
      await worker.clock.advance(2 * DAY_MS);
      for (const cluster of ['', 'visited', 'new']) await worker.put('of a visitor', cluster);
      await worker.clock.advance(HOUR_MS);
      return worker;
    };
    return { bucket, eu, replace };
  }

  it('one command brings back all clusters, although it is interrupted', async () => {
    const { bucket, replace } = await lose();
    const lost = lastIn(bucket);
    await using shop = await replace();
    await expect(shop.restore('--backup', 'latest')).rejects.toThrow(lost);
    const plan = await shop.restore('--all', '--dry-run');
    expect(plan).toMatch(/^visited: .*; replacing revision 2 of .*^empty is left out/ms);

    // The command loses the Worker while the members of one cluster install their backup.
    const { fetch } = shop.binding;
    let installs = 0;
    shop.binding.fetch = async (url, init) => {
      if (`${url}`.includes('/large/restore?step=install')) installs++;
      const isCut = installs > 1 && `${url}`.includes('/large/');
      return isCut ? new Response('cut', { status: 500 }) : fetch(url, init);
    };
    await expect(shop.restore('--all')).rejects.toThrow('failed: large. 6 of 7 clusters are done');
    shop.binding.fetch = fetch;
    await shop.hurry(shop.at('plain').put('since', 'kept'));
    await shop.clock.advance(HOUR_MS);
    expect(await shop.restore('--all')).toContain('large: restored (1 of 1)');

    for (const name of KEPT) expect(await shop.get(name)).toBe(`of ${name}`);
    expect(await shop.hurry(shop.at('plain').get('since'))).toBe('kept');
    expect(await shop.get('new')).toBe('of a visitor');
    for (const name of ['early', 'late'])
      await expect(shop.get(name)).rejects.toThrow('was deleted');
    const views = ['eu', 'large', 'visited'].map((name) => shop.clusters.describe(name));
    expect(await shop.hurry(Promise.all(views))).toMatchObject([
      { jurisdiction: 'eu' },
      { members: { length: 3 } },
      { limits: { watchers: 7 } },
    ]);
    const hasAuth = async (name: string) =>
      (await shop.hurry(shop.at(name).call('/v3/auth/status', {}))).enabled;
    expect([await hasAuth('plain'), await hasAuth('visited')]).toEqual([true, false]);
    // A token of the deleted cluster of that name must not open it.
    expect(
      await shop.hurry(shop.stub('clusters/again/m1').cluster({ kind: 'describe' })),
    ).not.toMatchObject({ ownBackupsAfterMs: 0 });

    await shop.hurry(shop.clusters.delete('plain'));
    expect(await shop.restore('--all')).toContain('plain: left out, because it was deleted');
    expect(await shop.restore('--backup', 'latest', '--dry-run')).toContain(lastIn(bucket));
  });

  it('a repeated command replaces no cluster a second time, unless it is told to', async () => {
    const bucket = fakeBucket();
    const names = ['newer', 'older', 'recreated'];
    await using renamed = new Worker('shop', bucket);
    for (const value of ['first', 'last']) {
      for (const name of names) await renamed.put(value, name);
      await renamed.clock.advance(DAY_MS + HOUR_MS);
    }
    for (const name of ['newer', 'young']) await renamed.put('late', name);
    await renamed.clock.advance(DAY_MS + HOUR_MS);
    // A renamed Worker lives on, so these arrive only after the recovery.
    const late = ['newer', 'young'].map((name) => lastIn(bucket, name));
    for (const name of late) bucket.names.delete(name);
    await using shop = new Worker('shop-again', bucket);
    await shop.clock.advance(4 * DAY_MS);
    await shop.restore('--all');
    await shop.clock.advance(HOUR_MS);
    await shop.restore('--cluster', 'older', '--backup', `${backupsIn(bucket, 'older')[0]}`);
    await shop.hurry(shop.clusters.delete('recreated'));
    await shop.hurry(shop.clusters.create('recreated'));
    for (const name of late) bucket.names.add(name);
    for (const name of names) await shop.put('new', name);

    const values = () => Promise.all([...names, 'young'].map((name) => shop.get(name)));
    const { code, output } = await shop.run('restore', '--all');
    expect(await values()).toEqual(['new', 'new', 'new', 'late']);
    expect([code, output]).toEqual([1, expect.stringMatching(/^older: .*--overwrite/m)]);
    await shop.restore('--all', '--overwrite');
    expect(await values()).toEqual(['late', 'last', 'last', 'late']);
  });

  it('of an earlier release, the backup of the directory tells which clusters were deleted', async () => {
    const { bucket, eu, replace } = await lose();
    for (const [name, object] of [...bucket.objects, ...eu.objects]) {
      delete object.customMetadata;
      if (name.endsWith('.deleted')) bucket.names.delete(name);
    }
    await using shop = await replace();
    expect(await shop.restore('--all')).toContain('even if that release deleted them after');
    for (const name of KEPT) expect(await shop.get(name)).toBe(`of ${name}`);
    await expect(shop.get('early')).rejects.toThrow('was deleted');
  });

  it('the command neither chooses between two Workers nor leaves a jurisdiction', async () => {
    const { bucket, replace } = await lose();
    const owner = lastIn(bucket).slice(-25, -9);
    await (await replace('staging'))[Symbol.asyncDispose]();
    await using shop = await replace();
    await expect(shop.restore('--all')).rejects.toThrow(
      new RegExp(`--owner ${owner} .*named clusters: 6`),
    );
    await shop.put('of a visitor', 'eu');
    await expect(shop.restore('--all', '--owner', owner)).rejects.toThrow(
      'exists outside the jurisdiction',
    );
    expect([await shop.get('eu'), await shop.get('visited')]).toEqual([
      'of a visitor',
      'of visited',
    ]);
  });
});

it.each([
  ['PUT /clusters/a/restore', 'other', 401],
  ['PUT /clusters/a/restore?deleted-ms=-1', OPERATOR_TOKEN, 400],
  ['PUT /clusters/a/restore?deleted=1', OPERATOR_TOKEN, 400],
  ['GET /backups?all', 'other', 401],
  ['GET /backups?all&jurisdiction=eu', OPERATOR_TOKEN, 400],
  ['GET /backups?name=notes.txt&content', OPERATOR_TOKEN, 404],
  ['GET /snapshot?omitted', 'other', 401],
])('refuses %s', async (request, token, status) => {
  const bucket = fakeBucket();
  await bucket.bucket.put('notes.txt', Uint8Array.of(1));
  const open = { ALLOW_NONE_AUTHENTICATION: 'yes', EDGETCD_CLUSTERS: 'open' };
  await using shop = new Worker('shop', bucket, open);
  const [method = '', path] = request.split(' ');
  const init = { method, headers: { authorization: `Bearer ${token}` } };
  expect((await shop.binding.fetch(`http://etcd${path}`, init)).status).toBe(status);
});
