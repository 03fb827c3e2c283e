import { appendFileSync, existsSync, rmSync, statSync, truncateSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { keysWith } from '../../src/browse/keys.ts';
import { Mirror } from '../../src/browse/mirror.ts';
import { EtcdKV } from '../../src/client/adapters/kv.ts';
import type { Etcd } from '../../src/client/index.ts';
import { READ_PATHS } from '../../src/shared/api/gen/messages.ts';
import { levelOf } from '../../src/shared/config/features.ts';
import { limits } from '../../src/shared/config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { type RunOptions, runHere, scratchDirectory } from '../support/cli/run.ts';
import { releaseOf, Site, THIS_CHECKOUT } from '../support/testing/site.ts';

/** What an undo, a restore and a copy give back. test/app_model combines them at random. */

const HOUR_MS = 3_600_000;
/** A command prints these lines only if it is slow, and then between any two of its others. */
const PROGRESS = /^[\d,]+ (?:of [\d,]+ keys? written|versions read)\n/gm;

async function start(level?: number, variables = {}) {
  const site = new Site(await releaseOf(THIS_CHECKOUT, level), 1, variables);
  onTestFinished(() => site[Symbol.asyncDispose]());
  const url = await site.url();
  const etcd = site.client();
  const state = scratchDirectory();
  const run = async (line: string, options?: RunOptions) => {
    const environment = { XDG_STATE_HOME: state, ...options?.environment };
    const args = [...line.split(' '), '--endpoints', url];
    const result = await runHere(args, { ...options, environment });
    return { ...result, errors: result.errors.replace(PROGRESS, '') };
  };
  /** Runs the hook before each transaction of the command line that writes. */
  const beforeWrites = (hook: () => Promise<Response | void>) => {
    const { fetch } = site.binding;
    site.binding.fetch = async (input, init) =>
      (`${init?.body}`.includes('"compare":[{') && (await hook())) || fetch(input, init);
  };
  /** Ends the command at this write. @param isDone only its response is lost */
  const stopAt = (write: number, isDone = false) => {
    const { fetch } = site.binding;
    let writes = 0;
    site.binding.fetch = async (input, init) => {
      if (!`${init?.body}`.includes('"compare":[{') || ++writes !== write)
        return fetch(input, init);
      if (isDone) await fetch(input, init);
      return Response.json({ code: 7, message: 'no' }, { status: 403 });
    };
  };
  return { site, etcd, run, beforeWrites, stopAt, kv: new EtcdKV(etcd.namespace('a/')) };
}

async function fill(etcd: Etcd, prefix: string, count: number): Promise<void> {
  await Promise.all(
    Array.from({ length: count }, (_, i) => etcd.put(`${prefix}${1_000 + i}`, 'v')),
  );
}

/** Deletes 300 keys, which take three transactions. @returns the revision */
async function accident(etcd: Etcd): Promise<number> {
  for (const part of [0, 1, 2]) await set(etcd, 'v', numbered(100, 1_000 + 100 * part));
  return (await etcd.delete().prefix('a/')).revision;
}

function numbered(count: number, first = 1_000): string[] {
  return Array.from({ length: count }, (_, i) => `a/${first + i}`);
}

/** In one transaction. @returns its revision */
async function set(etcd: Etcd, value: string, keys: readonly string[]): Promise<number> {
  const puts = keys.map((key) => etcd.put(key).value(value));
  return (
    await etcd
      .txn()
      .then(...puts)
      .commit()
  ).revision;
}

async function compactAll(etcd: Etcd): Promise<void> {
  await etcd.put('other', '');
  await etcd.maintenance.compact((await etcd.put('other', '')).revision);
}

const planIn = ({ errors }: { errors: string }) => must(/\S+\.plan/.exec(errors)?.[0], errors);
const undoIn = ({ errors }: { errors: string }) =>
  must(/undo: edgetcd (.*) --endpoints/.exec(errors)?.[1], errors);

async function deadlineOf(etcd: Etcd, key: string) {
  return (await etcd.get(key).withDeadlines().kv())?.expiresAt;
}

/** @returns a function that waits until the mirror has all changes so far */
function mirror(source: Etcd, target: Etcd, text: string) {
  const [prefix, ended] = [utf8(text), new AbortController()];
  const plan = { source, target, prefix, targetPrefix: prefix, revision: 0, txnOpsMax: Infinity };
  const running = new Mirror({ ...plan, onPause: () => {} }, ended.signal);
  running.run().catch(() => {});
  onTestFinished(() => ended.abort());
  return async () => {
    const { revision } = await source.put(`${text}mark`, '');
    await expect.poll(() => running.revision, { timeout: 30_000 }).toBe(revision);
    return running.losses;
  };
}

describe.each([
  ['undo', (revision: number) => `undo ${revision}`],
  ['restore', (revision: number) => `restore --prefix a/ --rev ${revision - 1}`],
])('%s', (_, command) => {
  it('gives back deadlines, leases and metadata, and no key that has ended', async () => {
    const { site, etcd, run, kv } = await start();
    await kv.put('login', 'ann', { expirationTtl: 7_200, metadata: 'm' });
    await kv.put('expired', 'bob', { expirationTtl: 60, metadata: 'm' });
    await etcd.increment('a/rate', 1, { ttl: 7_200 });
    await etcd.increment('a/rate');
    for (const ttl of [60, 7_200]) await etcd.lease(ttl, { keepalive: false }).put(`a/${ttl}`, '');
    const read = async () => [
      (await etcd.get('a/7200').kv())?.lease,
      await deadlineOf(etcd, 'a/rate'),
      await kv.list({ prefix: 'login' }),
    ];
    const before = await read();
    const { revision } = await etcd.delete().prefix('a/');
    await site.clock.advance(HOUR_MS);
    expect((await run(command(revision))).errors).toMatch(
      /1 key had a lease.*left out.*3 keys written/s,
    );
    expect(await read()).toEqual(before);
    await site.clock.advance(2 * HOUR_MS);
    expect(await etcd.getAll().count()).toBe(0);
  });

  it('counts the deadlines that the previous release has not recorded', async () => {
    const { etcd, run } = await start(levelOf('versionDeadlines') - 1);
    await etcd.put('a/cart', '1', { ttl: 60 });
    const { revision } = await etcd.delete().prefix('a/');
    expect((await run(command(revision))).errors).toMatch(
      /1 key .* did not record.*--ttl.*0 keys/s,
    );
    for (const _ of [1, 2]) expect((await run(`${command(revision)} --ttl 600`)).code).toBe(0);
    expect(await deadlineOf(etcd, 'a/cart')).toBeGreaterThan(Date.now());
  });

  it('writes all keys but a busy one, and lists that', async () => {
    const { etcd, run, beforeWrites } = await start();
    await etcd.increment('a/hits', 100);
    await fill(etcd, 'a/orders/', 300);
    const { revision } = await etcd.delete().prefix('a/');
    beforeWrites(async () => void (await etcd.increment('a/hits')));
    const { code, errors } = await run(command(revision));
    expect([code, errors]).toEqual([
      11,
      expect.stringMatching(/skipped.*"a\/hits"\n300 keys written/),
    ]);
  });

  it('continues after an interruption, and outlasts a compaction', async () => {
    const { etcd, run, beforeWrites } = await start();
    await fill(etcd, 'a/', 700);
    const { revision } = await etcd.delete().prefix('a/');
    let writes = 0;
    beforeWrites(async () => {
      if (++writes === 3) await etcd.maintenance.compact(revision + 1);
      return writes === 2 ? Response.json({ code: 7, message: 'no' }, { status: 403 }) : undefined;
    });
    expect((await run(command(revision))).errors).toMatch(/\d+ of 700 keys are written/);
    expect((await run(command(revision))).code).toBe(0);
    expect(await etcd.getAll().count()).toBe(700);
  });

  it.each([1, 3])('resumes at write %i from a private plan, without the history', async (write) => {
    const { etcd, run, stopAt } = await start();
    const line = command(await accident(etcd));
    stopAt(write);
    const plan = planIn(await run(line));
    expect(statSync(plan).mode & 0o777).toBe(0o600);
    // A crash has left half an entry.
    appendFileSync(plan, Buffer.from([0, 0, 0, 50, 1, 2, 3, 4, 5]));
    await compactAll(etcd);
    expect((await run(`${line} --dry-run`)).errors).toContain(`create ${428 - 128 * write}`);
    expect((await run(`${line} --ttl 5`)).errors).toContain('made without --ttl 5');
    expect(await run(line)).toMatchObject({
      code: 0,
      errors: expect.stringContaining('created and deleted in them comes back'),
    });
    expect([await etcd.getAll().prefix('a/').count(), existsSync(plan)]).toEqual([300, false]);
  });

  it('writes no key twice, and keeps the old values of skipped keys', async () => {
    const { etcd, run, stopAt } = await start();
    const line = command(await accident(etcd));
    stopAt(2);
    await run(line);
    await etcd.delete().key('a/1000');
    await etcd.put('a/1299', 'new');
    await compactAll(etcd);
    const { code, errors } = await run(line);
    expect([code, await etcd.get('a/1000'), await etcd.get('a/1299')]).toEqual([11, null, 'new']);
    await run(`import ${/\S+\.jsonl/.exec(errors)?.[0]}`);
    expect([await etcd.get('a/1000'), await etcd.get('a/1299')]).toEqual(['v', 'v']);
  });

  it('prints what takes back all of its runs, and no write of another client', async () => {
    const { etcd, run, stopAt, beforeWrites } = await start();
    const line = command(await accident(etcd));
    stopAt(2, true);
    let others = 0;
    beforeWrites(async () => void (await etcd.put(`a/other${others++}`, '')));
    expect(undoIn(await run(line))).toMatch(/^undo 7\b/);
    expect((await run(undoIn(await run(line)))).code).toBe(0);
    expect(await etcd.getAll().count()).toBe(others);
  });

  it.each([1, 3])('revives no key that comes and goes just before write %i', async (write) => {
    const { etcd, run, beforeWrites } = await start();
    const line = command(await accident(etcd));
    let writes = 0;
    beforeWrites(async () => {
      if (++writes !== write) return;
      await etcd.put('a/1299', 'new');
      await etcd.delete().key('a/1299');
    });
    const { code, errors } = await run(line);
    expect(errors).toMatch(/"a\/1299"\n299 keys written/);
    expect([code, await etcd.get('a/1299'), writes]).toEqual([11, null, write === 1 ? 3 : 4]);
  });

  it.each([
    [128, 1],
    [20, 60_000],
  ])('takes back %i keys of %i bytes in one transaction', async (count, bytes) => {
    const { etcd, run } = await start();
    await set(etcd, 'A'.repeat(bytes), numbered(count));
    const revision = await set(etcd, 'B', numbered(count));
    expect((await run(command(revision))).errors).toContain(
      `${count} keys written at revision ${revision + 1}\n`,
    );
  });

  it('neither takes a lock away nor gives it back', async () => {
    const { etcd, run } = await start();
    const { ID: lease } = await etcd.call('/v3/lease/grant', { TTL: 600 });
    const { key } = await etcd.call('/v3/lock/lock', { name: utf8('a/job'), lease });
    const skips = expect.stringMatching(/1 key held a place in a lock.*\n0 keys written/);
    expect((await run(command(2))).errors).toEqual(skips);
    expect(await run('export')).toMatchObject({
      output: '',
      errors: expect.stringMatching(/^note: 1 key held/),
    });
    await etcd.call('/v3/lock/unlock', { key });
    expect((await run(command(3))).errors).toEqual(skips);
    await etcd.call('/v3/kv/put', { key: utf8('a/present'), lease });
    expect((await run(command(4))).errors).toContain('1 key with a living lease will be deleted');
  });

  it('counts expired keys, and brings them back with --ttl', async () => {
    const { site, etcd, run, kv } = await start();
    await kv.put('ann', 'v', { expirationTtl: 60, metadata: 'm' });
    await site.clock.advance(61_000);
    expect(await etcd.getAll().count()).toBe(0);
    expect((await run(command(3))).errors).toMatch(/1 key had a deadline that has passed.*--ttl/s);
    expect((await run(`${command(3)} --ttl 0`)).errors).toMatch(/1 key had.*1 key written/s);
    expect((await kv.list()).keys).toEqual([{ name: 'ann', metadata: 'm' }]);
  });

  it('shows deletions first, counts each kind, and writes nothing unless agreed', async () => {
    const { etcd, run } = await start();
    await fill(etcd, 'a/', 2);
    const { revision } = await etcd
      .txn()
      .then(etcd.delete().key('a/1000'), etcd.put('a/1001').value('w'), etcd.put('a/z').value('z'))
      .commit();
    const list = '- a/z  z\n~ a/1001  w -> v\n+ a/1000  v\n';
    expect((await run(`${command(revision)} --dry-run`)).output).toBe(list);
    const { errors } = await run(command(revision), { isTTY: true, input: 'n\n' });
    expect(errors).toContain(list);
    expect(errors).toContain('3 keys (delete 1, change 1, create 1)?');
    expect(await etcd.get('a/z')).toBe('z');
  });

  it('fits into a cluster with small limits', async () => {
    const { etcd, run } = await start(undefined, {
      ETCD_MAX_TXN_OPS: '8',
      ETCD_MAX_REQUEST_BYTES: '1000',
    });
    for (let i = 0; i < 20; i++) await etcd.put(`a/${i}`, 'v'.repeat(990));
    const { revision } = await etcd.delete().prefix('a/');
    expect((await run(command(revision))).errors).toContain('20 keys written');
  });
});

it('undo reverts only its span, and no key that was created and deleted since', async () => {
  const { etcd, run } = await start();
  for (const key of ['a', 'b', 'c']) await etcd.put(key, '1');
  const first = (await etcd.put('a', '2')).revision;
  const last = (await etcd.delete().all()).revision;
  for (const key of ['b', 'c', 'd']) await etcd.put(key, '3');
  await etcd.delete().key('c');
  for (const _ of [1, 2])
    expect((await run(`undo ${first}..${last}`)).errors).toContain('skipped 2 keys');
  expect(await etcd.getAll().strings()).toEqual({ a: '1', b: '3', d: '3' });
  await etcd.maintenance.compact(last);
  expect((await run(`undo ${last}`)).errors).toContain('compacted');
  expect((await run('undo 99')).errors).toContain('future');
  for (const bad of ['0', '5..4', '5,4', '4,', 'a', '5 --prefix', '5 --ttl=-1'])
    expect((await run(`undo ${bad}`)).code, bad).toBe(128);
});

describe('a plan', () => {
  it('is not applied to a cluster with the same address, id and revisions', async () => {
    const { site, etcd, run, stopAt } = await start();
    const line = `undo ${await accident(etcd)}`;
    stopAt(1);
    const plan = planIn(await run(line));
    expect((await run(`${line} --cluster other`)).errors).toContain('because it is for http');
    const twin = await start();
    site.binding.fetch = twin.site.binding.fetch;
    for (const _ of [1, 2, 3]) await twin.etcd.put('a/1299', 'own');
    await twin.etcd.delete().all();
    expect((await run(line)).errors).toContain('for another cluster');
    expect([await twin.etcd.getAll().strings(), existsSync(plan)]).toEqual([
      { 'a/1299': 'own' },
      true,
    ]);
  });

  it('of a restore says that it lacks the changes since', async () => {
    const { etcd, run, stopAt } = await start();
    await set(etcd, 'good', ['a/1', 'a/2']);
    await etcd.put('a/1', 'bad');
    const line = 'restore --prefix a/ --rev 2';
    stopAt(1);
    await run(line);
    await etcd.put('a/2', 'bad');
    expect((await run(line)).errors).toContain('only the changes up to revision 3');
    await run(line);
    expect(await etcd.getAll().strings()).toEqual({ 'a/1': 'good', 'a/2': 'good' });
  });

  it.each(['saves', 'removes'])('is left to a run for another cluster that %s it', async (verb) => {
    const { site, etcd, run, stopAt } = await start();
    const line = `undo ${await accident(etcd)}`;
    stopAt(1);
    const plan = planIn(await run(line));
    const other = plan.replace('.plan', verb === 'saves' ? 'z.plan.part' : 'z.plan');
    const abandoned = `${plan}.part`;
    for (const path of [other, abandoned]) appendFileSync(path, '');
    utimesSync(abandoned, 0, 0);
    const twin = await start();
    for (const value of 'abcd') await twin.etcd.put('a/1299', value);
    site.binding.fetch = (input, init) => {
      if (verb === 'removes') rmSync(other, { force: true });
      return twin.site.binding.fetch(input, init);
    };
    expect(await run(line)).toMatchObject({ code: 0 });
    expect([existsSync(other), existsSync(abandoned)]).toEqual([verb === 'saves', false]);
  });

  it('must be on disk and whole before anything is written', async () => {
    const { etcd, run, stopAt } = await start();
    const line = `undo ${await accident(etcd)}`;
    const noDirectory = join(scratchDirectory(), 'file');
    appendFileSync(noDirectory, '');
    const environment = { XDG_STATE_HOME: noDirectory, TMPDIR: noDirectory };
    expect((await run(line, { environment })).errors).toContain('cannot be saved');
    environment.TMPDIR = scratchDirectory();
    stopAt(1);
    const plan = planIn(await run(line, { environment }));
    truncateSync(plan, statSync(plan).size >> 1);
    expect((await run(line, { environment })).errors).toContain(`${plan} is damaged`);
    expect(await etcd.getAll().count()).toBe(0);
  });

  it('outlasts the compaction that its own writes cause, and warns of it', async () => {
    const { etcd, run, stopAt } = await start(undefined, {
      ETCD_QUOTA_BACKEND_BYTES: `${4 << 20}`,
    });
    for (let at = 0; at < 650; at += 50) await set(etcd, 'x'.repeat(4_000), numbered(50, at));
    const { revision } = await etcd.delete().all();
    stopAt(6);
    expect((await run(`undo ${revision}`)).errors).toContain('may compact the history');
    await expect(
      etcd
        .get('a/0')
        .revision(revision - 1)
        .string(),
    ).rejects.toThrow('compacted');
    expect([(await run(`undo ${revision}`)).code, await etcd.getAll().count()]).toEqual([0, 650]);
  });
});

describe('an undo of transfers', () => {
  it.each(['before', 'during'])('skips those whole that have a conflict %s it', async (when) => {
    const { etcd, run, beforeWrites } = await start();
    await set(etcd, 'good', [...'abcde']);
    for (const pair of ['ab', 'bc', 'de']) await set(etcd, 'bad', [...pair]);
    const conflict = async () => void (await etcd.put('a', 'new'));
    if (when === 'during') beforeWrites(conflict);
    else {
      await conflict();
      const { errors } = await run('undo 3..5', { isTTY: true, input: 'n\n' });
      expect(errors).toMatch(/1 revision reverted only in part: 3\n.*--whole-revisions.*\n.*\?/);
    }
    expect(await run('undo 3..5 --whole-revisions')).toMatchObject({
      code: 11,
      errors: expect.not.stringContaining('in part'),
    });
    expect(Object.values(await etcd.getAll().strings()).join()).toBe('new,bad,bad,good,good');
  });

  it('skips a large one whole after a conflict in its first transaction', async () => {
    const { etcd, run, beforeWrites } = await start();
    for (let i = 0; i < 8; i++) await set(etcd, 'v', numbered(100, 1_000 + 100 * i));
    // Five small revisions come first, so that several transactions may be in flight.
    for (let i = 0; i < 5; i++) await set(etcd, 'bad', numbered(100, 1_000 + 100 * i));
    await etcd.delete().inRange({ start: 'a/1500', end: 'a/1800' });
    let writes = 0;
    beforeWrites(async () => void (++writes === 1 && (await etcd.put('a/1500', 'new'))));
    expect((await run('undo 10..15 --whole-revisions')).errors).toContain('500 keys written');
    expect(await etcd.getAll().count()).toBe(501);
  });

  it('divides none between its transactions', async () => {
    const { etcd, run } = await start();
    for (let i = 0; i < 100; i++) await set(etcd, '', [`from/${i}`, `log/${i}`, `to/${i}`]);
    expect((await run('undo 2..101')).errors).toContain('at revisions 102..104\n');
    for (const revision of [102, 103]) {
      const keysOf = (prefix: string) => etcd.namespace(prefix).getAll().revision(revision).keys();
      expect(await keysOf('from/')).toEqual(await keysOf('to/'));
    }
  });
});

it('import prints what takes it back, also when it stops', async () => {
  const { etcd, run, stopAt } = await start();
  stopAt(3);
  const undo = undoIn(
    await run('import', {
      input: numbered(300)
        .map((key) => `${key}=v`)
        .join('\n'),
    }),
  );
  expect(undo).toBe('undo 2..3 --prefix a/1');
  expect([(await run(undo)).code, await etcd.getAll().count()]).toEqual([0, 0]);
});

it('log tells an expiry from a deletion, and how far an undo reaches', async () => {
  const { site, run } = await start(undefined, { ETCD_ROOT_PASSWORD: 'secret' });
  const etcd = site.client({ auth: { username: 'root', password: 'secret' } });
  const log = (flags = '') => run(`log a --user root:secret${flags}`);
  const expiresAt = Date.now() + 60_000;
  await etcd.put('a', '1', { expiresAt });
  await etcd.delete().key('a');
  await etcd.put('a', '2', { expiresAt });
  await site.clock.advance(120_000);
  await etcd.delete().key('a');
  const date = new Date(expiresAt).toISOString();
  expect((await log()).output.match(/\(.*\)/g)).toEqual(['(deleted)', `(expired ${date})`]);
  expect(JSON.parse((await log(' --rev 5 -w json')).output)).toMatchObject({
    type: 'delete',
    expired: date,
  });
  await etcd.maintenance.compact(4);
  expect((await log()).errors).toContain('an undo reaches back to revision 5');
});

it.each([undefined, levelOf('deadlines') - 1])(
  'edit and diff see records, at level %s',
  async (level) => {
    const { run, kv } = await start(level);
    await kv.put('k', 'one', { expirationTtl: 600, metadata: 1 });
    const before = await kv.list();
    expect(undoIn(await run('edit a/k', { environment: { EDITOR: 'printf two >' } }))).toBe(
      'undo 3 a/k',
    );
    expect(await kv.list()).toEqual(before);
    await kv.put('k', 'two', { metadata: 2 });
    expect((await run('diff --prefix a/ --rev 2..3')).output).toBe('~ a/k  one -> two\n');
    expect((await run('diff a/k --rev 3')).output).toMatch(
      /^~ a\/k {2}two -> two {2}metadata: 1 -> 2 {2}deadline: \S+Z -> none\n$/,
    );
  },
);

it.each(['export', 'diff a/k --rev 2', 'undo 3 --dry-run'])(
  '%s needs no transaction, which a read-only proxy refuses',
  async (line) => {
    const { site, run, kv } = await start();
    for (const metadata of [1, 2]) await kv.put('k', 'v', { metadata });
    const [{ output }, { fetch }] = [await run(line), site.binding];
    site.binding.fetch = async (input, init) =>
      READ_PATHS.includes(new URL(`${input}`).pathname)
        ? fetch(input, init)
        : new Response(null, { status: 501 });
    expect(output).toContain('a/k');
    expect(await run(line)).toMatchObject({ code: 0, output });
  },
);

it('past reads, the history and events tell a deadline, but only on request', async () => {
  const { etcd } = await start();
  const deadlineMs = Date.now() + HOUR_MS;
  const { revision } = await etcd.put('a', '1', { expiresAt: deadlineMs });
  await etcd.put('a', '2', { ttl: 60 });
  for (const withDeadlines of [true, false]) {
    const keys = { ...keysWith(utf8('a')), withDeadlines };
    const watch = etcd
      .watch()
      .key('a')
      .startRevision(revision + 1)
      .withPreviousKV();
    const event = await (withDeadlines ? watch.withDeadlines() : watch)
      [Symbol.asyncIterator]()
      .next();
    expect([
      (await etcd.call('/v3/kv/range', { ...keys, revision, sortTarget: 'MOD' })).kvs[0]
        ?.deadlineMs,
      (await etcd.call('/v3/kv/history', keys)).changes[0]?.prevKv?.deadlineMs,
      event.value?.previous?.expiresAt,
    ]).toEqual(Array(3).fill(withDeadlines ? deadlineMs : undefined));
  }
  await etcd.leaseById((await etcd.get('a').kv())?.lease ?? 0n).keepaliveOnce();
  expect(await deadlineOf(etcd, 'a')).toBeUndefined();
});

it('a copy at a revision has the expiring keys, and counts those of an ended lease', async () => {
  const { etcd } = await start();
  const shop = etcd.cluster('shop');
  const [lease, expiresAt] = [shop.lease(60, { keepalive: false }), Date.now() + HOUR_MS];
  await lease.put('held', '');
  const { revision } = await shop.put('cart', '', { expiresAt });
  await shop.delete().all();
  await lease.revoke();
  expect((await etcd.clusters.copy('shop', 'copy', { revision })).inexact).toEqual({
    ended: 1,
    guessed: 0,
  });
  expect(await deadlineOf(etcd.cluster('copy'), 'cart')).toBe(expiresAt);
});

it.each(['a/', 'a/user'])(
  'a mirror of %s has deadlines and metadata, and counts leases',
  async (prefix) => {
    const { site, etcd, kv } = await start();
    const standby = etcd.cluster('standby');
    await kv.put('user1', '', { expirationTtl: 600, metadata: 1 });
    const copied = mirror(etcd, standby, prefix);
    await copied();
    for (const expirationTtl of [60, 600])
      await kv.put('user2', '', { expirationTtl, metadata: 2 });
    await etcd.lease(7_200, { keepalive: false }).put('a/user3', '');
    expect(await copied()).toMatchObject({ withoutLease: 1 });
    expect(await new EtcdKV(standby.namespace('a/')).list()).toEqual(await kv.list());
    site.object('m1').stop();
    await site.clock.advance(601_000);
    expect(await standby.getAll().count()).toBe(2);
  },
);

it('every kind of copy takes the largest value of a put, with a long key and a TTL', async () => {
  const { site, etcd, run } = await start();
  const key = 'k'.repeat(10_000);
  const body = JSON.stringify({
    key: btoa(key),
    value: btoa('v'.repeat(limits.requestBytesMax - key.length - 11)),
    ttl: 600,
  });
  await site.binding.fetch('http://etcd/clusters/source/v3/kv/put', { method: 'POST', body });
  const source = etcd.cluster('source');
  const expected = (await deadlineOf(source, key)) ?? 0;
  await run(`undo ${(await source.delete().all()).revision} --cluster source`);
  await run('import --cluster imported', { input: (await run('export --cluster source')).output });
  await etcd.clusters.copy('source', 'copied');
  await mirror(source, etcd.cluster('mirrored'), 'k')();
  for (const name of ['source', 'imported', 'copied', 'mirrored'])
    expect(await deadlineOf(etcd.cluster(name), key), name).toBe(expected);
});

it('an import without deadlines gives each entry a lease that an adapter may revoke', async () => {
  const { etcd, run, kv } = await start(levelOf('deadlines') - 1);
  const input = JSON.stringify(
    ['x', 'y'].map((key) => ({ key, value: 'v', expiration_ttl: 600, metadata: 1 })),
  );
  expect((await run('import --prefix a/', { input })).errors).toContain('2 keys got a lease');
  await etcd.leaseById((await etcd.get('a/x').kv())?.lease ?? 0n).revoke();
  expect((await kv.list()).keys).toEqual([
    { name: 'y', metadata: 1, expiration: expect.any(Number) },
  ]);
});

describe('a key with a deadline', () => {
  it('is not missed by a cached read after its renewal', async () => {
    const { site, kv } = await start();
    const read = () => new EtcdKV(site.client().namespace('a/')).get('token', { cacheTtl: 60 });
    await kv.put('token', '1', { expirationTtl: 300 });
    await site.clock.advance(280_000);
    await read();
    // The adapter would note a write of its own isolate.
    await site.client().put('a/token', '2', { ttl: 300 });
    await site.clock.advance(21_000);
    expect(await read()).toBe('2');
  });

  it.each([
    [levelOf('expiryWhenCorrupt'), 0],
    [levelOf('deadlines'), 1],
  ])('stops no read under CORRUPT at level %i', async (level, count) => {
    const { site, etcd } = await start(level);
    await etcd.put('a', '', { ttl: 60 });
    await etcd.call('/v3/maintenance/alarm', { action: 'ACTIVATE', alarm: 'CORRUPT' });
    await site.clock.advance(61_000);
    expect(await etcd.getAll().options({ maxStalenessMs: 1_000 }).count()).toBe(count);
    expect(await etcd.getAll().count()).toBe(count);
  });

  it('is named if it blocks a lock', async () => {
    const { etcd } = await start();
    await etcd.put('job/result', '', { ttl: 600 });
    await expect(etcd.lock('job').tryAcquire()).rejects.toThrow('job/result');
    await expect(etcd.lock('job').acquire()).rejects.toThrow('job/result');
  });
});
