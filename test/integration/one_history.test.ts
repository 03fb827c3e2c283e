import { describe, expect, it } from 'vitest';
import { Account, loadReleases, RECORD, type Version } from '../history_model/account.ts';
import { runHistory } from '../history_model/model.ts';
import { allowErrors } from '../support/error_logs.ts';
import { fakeBucket } from '../support/testing/bucket.ts';
import { THIS_CHECKOUT } from '../support/testing/site.ts';

const releases = await loadReleases(THIS_CHECKOUT);
const THREE = ['m1', 'm2', 'm3'];
const RENAMED = ['paris', 'oslo', 'rome'];
const HOUR_MS = 3_600_000;

allowErrors(/permanently removed|has lost its data|cluster ID mismatch/);

/** The count of the first visit that succeeds, after a deploy. */
async function coldVisit(account: Account, cluster?: string): Promise<number | string> {
  account.deploy();
  for (let attempt = 1; ; attempt++) {
    const count = await account.visit(cluster);
    if (typeof count === 'number' || attempt === 5) return count;
    await account.world.clock.advance(1_000);
  }
}

/** A cluster that has begun with m1, has got further members, and has had one visit. */
async function grown(version: Version, added = ['m2', 'm3']): Promise<Account> {
  const account = await Account.open(releases, version, ['m1']);
  await account.visit();
  for (const name of added) await account.add(name);
  return account;
}

it.each([1, 2, 3])('a deployment has one history: seed %i', async (seed) => {
  expect(await runHistory(releases, seed)).toBeNull();
});

describe('a founder that has lost its database', () => {
  it.each<[Version, string[], Version]>([
    ['checkout', ['m1'], 'checkout'],
    ['checkout', THREE, '0.5.0'],
    ['0.5.0', THREE, 'checkout'],
    ['0.5.0', ['m1'], 'checkout'],
  ])('grown by %s, with the list %j, founds nothing in %s', async (first, list, then) => {
    await using account = await grown(first);
    account.deploy(then, list);
    account.loseDatabase('m1');
    expect([await coldVisit(account), await account.countAt('m1')]).toEqual([2, null]);
  });

  it('finds members that only a visit after the upgrade has put on record', async () => {
    await using account = await grown('0.5.0', ['oslo', 'rome']);
    account.deploy('checkout');
    await account.visit();
    account.loseDatabase('m1');
    expect(await coldVisit(account)).toBe(3);
  });

  it('fails doctor until it is replaced', async () => {
    await using account = await grown('checkout');
    account.deploy('checkout', THREE);
    account.loseDatabase('m1');
    await coldVisit(account);
    await account.world.clock.advance(3_000);
    expect((await account.type('doctor')).text).toMatch(/FAIL .* has the alarm CORRUPT/);
    await account.remove('m1');
    await account.add('m1');
    expect([await account.countAt('m1'), (await account.type('doctor')).code]).toEqual([2, 0]);
  });

  it('founds nothing while the only other member is silent', async () => {
    await using account = await grown('checkout', ['oslo']);
    account.loseDatabase('m1');
    account.stall('oslo');
    account.deploy();
    expect(await account.visit()).toContain('oslo does not respond');
  });

  it('leads to the member to which a move has brought the data', async () => {
    await using account = await grown('checkout', []);
    await account.type('move oc');
    account.loseDatabase('m1');
    expect(await coldVisit(account)).toBe(2);
  });

  it('begins again if it was the only member', async () => {
    await using account = await grown('checkout', ['m2']);
    await account.remove('m2');
    account.loseDatabase('m1');
    expect(await coldVisit(account)).toBe(1);
  });

  it('founds no second named cluster', async () => {
    await using account = await Account.open(releases, 'checkout', ['m1']);
    await account.visit('acme');
    for (const name of ['m2', 'm3']) await account.add(name, 'acme');
    account.loseDatabase('clusters/acme/m1');
    expect(await coldVisit(account, 'acme')).toBe(2);
  });

  it.each(['PUT', 'PATCH'])('leaves a named cluster the limits of its %s', async (method) => {
    await using account = await Account.open(releases, 'checkout', ['m1']);
    const { clusters } = account.worker.client();
    const limits = { watchers: 7 };
    account.deploy('checkout', undefined, { EDGETCD_CLUSTER_TEMPLATE: '{"members":3}' });
    if (method === 'PUT') await clusters.create('acme', { limits, jurisdiction: 'eu' });
    await account.visit('acme');
    if (method === 'PATCH') await clusters.changeLimits('acme', limits);
    account.loseDatabase('clusters/acme/m1', method === 'PUT' ? 'eu' : undefined);
    expect(await coldVisit(account, 'acme')).toBe(2);
    expect(await clusters.describe('acme')).toMatchObject({ limits });
  });
});

it.each([
  { members: 1, moves: [], isCold: true },
  { members: 1, moves: ['oc'], isCold: true },
  { members: 1, moves: ['oc', 'weur'], isCold: false },
  { members: 3, moves: [], isCold: false },
  { members: 3, moves: ['oc'], isCold: true },
])('a restore brings back a tenant that has lost databases: %j', async (how) => {
  await using account = await Account.open(releases, 'checkout', ['m1']);
  account.deploy('checkout', undefined, { EDGETCD_CLUSTER_TEMPLATE: `{"members":${how.members}}` });
  const type = async (line: string) => {
    const { code, text } = await account.type(`${line} --cluster acme`);
    expect(code, text).toBe(0);
  };
  const members = async () => [...(await account.members('acme')).keys()].sort();
  await coldVisit(account, 'acme');
  for (const location of how.moves) await type(`move ${location}`);
  await account.world.clock.advance(30_000);
  const [count, before] = [await account.visit('acme'), await members()];
  await type('snapshot saved.db');
  for (const name of before.slice(-2)) account.loseDatabase(`clusters/acme/${name}`);
  if (how.isCold) account.deploy();
  if (before.join() !== 'm1') {
    // The question for their status must not make the empty members found a cluster.
    await type('restore --snapshot saved.db --dry-run');
    await account.world.clock.advance(30_000);
    expect(await account.visit('acme')).toBeTypeOf('string');
  }
  await type('restore --snapshot saved.db');
  expect([await coldVisit(account, 'acme'), await members()]).toEqual([Number(count) + 1, before]);
});

describe('a new member', () => {
  it('joins while the founder is down', async () => {
    await using account = await grown('checkout');
    account.deploy('checkout', ['m1'], { ETCD_STRICT_RECONFIG_CHECK: 'false' });
    account.stall('m1');
    await account.addLearnerAt('m2', 'm4');
    await account.world.clock.advance(10_000);
    expect(await account.countAt('m4', true)).toBe(1);
  });

  it('gets no data before it is on record', async () => {
    await using account = await grown('checkout', []);
    account.stall(RECORD);
    await account.addLearnerAt('m1', 'oslo');
    await account.world.clock.advance(15_000);
    expect([await account.countAt('oslo', true), await account.visit()]).toEqual([null, 2]);
    account.resume(RECORD);
    await account.world.clock.advance(5_000);
    expect(await account.countAt('oslo', true)).toBe(2);
  });
});

it.each([
  [THREE, false],
  [['a'], true],
])(
  'the members %j serve under other names while the record stalls (visited: %s)',
  async (first, isVisited) => {
    await using account = await Account.open(releases, 'checkout', first);
    await coldVisit(account);
    account.deploy('checkout', RENAMED);
    if (isVisited) await account.visit();
    account.stall(RECORD);
    expect(await coldVisit(account)).toBe(isVisited ? 3 : 2);
  },
);

it.each([[['m1']], [THREE], [RENAMED]])(
  'no cold request asks the record: list %j',
  async (list) => {
    await using account = await grown('checkout');
    account.deploy('checkout', list);
    await coldVisit(account);
    await account.world.clock.advance(30_000);
    account.calls.length = 0;
    expect([await coldVisit(account), account.calls.includes(RECORD)]).toEqual([3, false]);
  },
);

describe('doctor', () => {
  it('compares the list with the members, also if it names the founders', async () => {
    await using account = await Account.open(releases, 'checkout', THREE);
    await coldVisit(account);
    for (const name of ['m2', 'm3']) await account.remove(name);
    const { code, text } = await account.type('doctor');
    expect(text).toMatch(/note .*members are m1, .*after this: edgetcd member add m2 /);
    expect([code, text]).toEqual([0, expect.stringMatching(/note .*has no bucket/)]);
  });

  it('fails for two histories that 0.5.0 has left, until the owner restores one', async () => {
    await using account = await grown('0.5.0');
    await account.visit();
    account.loseDatabase('m1');
    account.deploy('0.5.0', THREE);
    expect(await account.visit()).toBe(1);
    account.deploy('checkout');
    const { code, text } = await account.type('doctor');
    expect([code, text]).toEqual([1, expect.stringMatching(/FAIL .*two histories/)]);
    for (const line of ['snapshot old.db --member m2', 'restore --in-place --snapshot old.db']) {
      expect(await account.type(line)).toMatchObject({ code: 0 });
    }
    expect(await coldVisit(account)).toBe(3);
    expect((await account.type('doctor')).text).not.toContain('FAIL');
  });
});

describe('the sweep for backups of named clusters', () => {
  it('goes on after a rollback has taken its alarm', async () => {
    await using account = await Account.open(releases, '0.4.0', ['m1']);
    const { clock } = account.world;
    const { bucket, saved } = fakeBucket();
    const tenants = Array.from({ length: 10 }, (_, i) => `room-${i}`);
    const unsaved = () => tenants.filter((name) => saved(name).length === 0);
    for (const name of tenants) await account.visit(name);
    await clock.advance(HOUR_MS);
    account.deploy('checkout', undefined, { BACKUPS: bucket });
    account.calls.length = 0;
    await account.visit();
    while (!account.calls.includes('clusters/room-0/m1')) await clock.advance(1_000);
    account.deploy('0.4.0');
    await clock.advance(HOUR_MS);
    expect(unsaved()).toContain('room-9');
    account.deploy('checkout');
    await account.visit();
    await clock.advance(25 * HOUR_MS);
    expect(unsaved()).toEqual([]);
  });

  it.each([true, false])(
    "starts for a jurisdiction's bucket (beside BACKUPS: %s)",
    async (hasOwn) => {
      await using account = await Account.open(releases, 'checkout', ['m1']);
      const { clock } = account.world;
      account.deploy('checkout', undefined, hasOwn ? { BACKUPS: fakeBucket().bucket } : {});
      for (const name of ['paris', 'rome']) {
        await account.worker.client().clusters.create(name, { jurisdiction: 'eu' });
        await account.visit(name);
      }
      await account.visit();
      await clock.advance(HOUR_MS);
      const { bucket, saved } = fakeBucket();
      account.deploy('checkout', undefined, { BACKUPS_EU: bucket });
      await account.visit(hasOwn ? undefined : 'paris');
      await clock.advance(25 * HOUR_MS);
      expect(saved('rome')).toEqual([2]);
    },
  );
});
