import { truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { EtcdKV } from '../../src/client/adapters/kv.ts';
import type { Etcd } from '../../src/client/index.ts';
import { collection, records } from '../../src/client/records/index.ts';
import { importLimits } from '../../src/shared/config/import.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { type RunOptions, runHere, scratchDirectory } from '../support/cli/run.ts';
import { releaseOf, Site } from '../support/testing/site.ts';

/** Configuration from git: `--prune`, `--atomic`, `--strip-prefix` and `--keys-only`. */

const OLD = { A: 'old', B: 'old' };
const DENIED = () => Response.json({ code: 7, message: 'no' }, { status: 403 });

async function start(variables = {}) {
  const site = new Site(await releaseOf(), 1, variables);
  onTestFinished(() => site[Symbol.asyncDispose]());
  type Hook = (body: string) => Promise<Response | void>;
  let hook: Hook = async () => {};
  const url = await site.url({
    fetch: async (to, init) => (await hook(`${init?.body}`)) ?? site.binding.fetch(to, init),
  });
  const [etcd, directory] = [site.client(), scratchDirectory()];
  /** `@name` is that file. */
  const run = (line: string, options?: RunOptions) => {
    const args = line.split(' ').map((arg) => arg.replace(/^@(.*)/, join(directory, '$1')));
    const environment = { XDG_STATE_HOME: directory };
    return runHere([...args, '--endpoints', url], { ...options, environment });
  };
  const save = (name: string, text: string) => writeFileSync(join(directory, name), text);
  save('a.env', 'A=new\n');
  const revision = async () => (await etcd.get('any').response()).revision;
  const onRequest = (each: Hook) => {
    hook = each;
  };
  return {
    site,
    etcd,
    directory,
    run,
    save,
    revision,
    onRequest,
    /** Runs the work when a command has read the keys, in front of its first write. */
    meanwhile(work: () => PromiseLike<unknown>) {
      onRequest(async (body) => {
        if (!isWrite(body)) return;
        onRequest(async () => {});
        await work();
      });
    },
    /** The command must fail, and write nothing. @returns its code and its messages */
    async refusal(line: string, options?: RunOptions) {
      const before = await revision();
      const { code, errors } = await run(line, options);
      expect(await revision(), errors).toBe(before);
      return `${code} ${errors}`;
    },
  };
}

const isWrite = (body: string) => body.includes('"compare":[{');

async function seed(etcd: Etcd, prefix: string, values: Record<string, string>): Promise<void> {
  await Promise.all(Object.entries(values).map(([key, value]) => etcd.put(prefix + key, value)));
}

async function under(etcd: Etcd, prefix: string): Promise<Record<string, string>> {
  return { ...(await etcd.namespace(prefix).getAll().strings()) };
}

const numbered = (count: number, value = '1') =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`K${at}`, value]));
const undoIn = ({ errors }: { errors: string }) =>
  must(/undo: edgetcd (.*) --endpoints/.exec(errors)?.[1], errors);

const PRUNE = 'import @a.env --prefix p/ --prune';

describe('--prune', () => {
  it('deletes what the file lacks and no neighbour, and its undo takes all back', async () => {
    const { etcd, run } = await start();
    await seed(etcd, 'p', { '': 'itself', '2/B': 'other', '/A': 'old', '/in/B': 'old' });
    const before = await under(etcd, '');
    const preview = await run(`${PRUNE} --dry-run`);
    expect(preview.output).toBe('- p/in/B  old\n~ p/A  old -> new\n');
    expect(preview.errors).toContain('this would delete 1, change 1, create 0');
    expect((await run(PRUNE, { isTTY: true, input: 'n\n' })).errors).toContain('- p/in/B');
    expect(await under(etcd, '')).toEqual(before);
    const pruned = await run(PRUNE);
    expect([pruned.code, pruned.errors]).toEqual([0, expect.stringContaining('deleted "p/in/B"')]);
    expect(await under(etcd, 'p')).toEqual({ '': 'itself', '2/B': 'other', '/A': 'new' });
    expect((await run(undoIn(pruned))).code).toBe(0);
    expect(await under(etcd, '')).toEqual(before);
    await run('import @a.env --prefix p/');
    expect(await under(etcd, 'p/')).toEqual({ A: 'new', 'in/B': 'old' });
  });

  it('refuses a wrong prefix, a pipe and --only-missing', async () => {
    const { etcd, refusal, directory } = await start();
    await seed(etcd, 'p/app/', OLD);
    expect(await refusal('import @a.env --prune')).toMatch(/^128 .*ends in \//);
    expect(await refusal('import @a.env --prune --prefix=')).toMatch(/^128 .*ends in \//);
    expect(await refusal('import @a.env --prune --prefix p/app')).toMatch(/^128 .*ends in \//);
    expect(await refusal(PRUNE)).toMatch(/^3 .*none of the keys under p\//s);
    expect(await refusal(`${PRUNE} --only-missing`)).toMatch(/^128 .*exclude each other/);
    for (const name of ['', ' -', ` ${directory}`]) {
      const line = `import${name} --prefix p/app/ --prune`;
      expect(await refusal(line, { input: 'A=new' })).toMatch(/^128 .*needs a file/);
    }
  });

  it('refuses a file that is empty or incomplete, or has an entry that is skipped', async () => {
    const { etcd, run, save, refusal } = await start();
    await seed(etcd, 'p/', OLD);
    const response = (more: object) =>
      JSON.stringify({ header: { revision: 1 }, kvs: [{ key: 'QQ==', value: 'eA==' }], ...more });
    const line = '{"key":"A","value":"x"}\n';
    const files: [text: string, reason: RegExp, flags?: string][] = [
      ['', /without keys/],
      ['# A: 1\n', /without keys/],
      ['A=x\nB\n', /line 2: a name without =.*such a gap/],
      ['A: x\n\u00a0B: old\n', /line 2: a no-break space.*such a gap/],
      [`${line}{"key":"B","value":"x","expiration":1}`, /line 2: the key has expired.*such a gap/],
      [`${line}{"key_base64":"/0I=","value":"{\\"metadata\\":1}"}`, /no value.*such a gap/],
      ['{"A":"x","B":null}', /lacks this key.*such a gap/, ' --format kv'],
      [response({ more: true }), /--limit.*such a gap/],
      [response({ count: 2 }), /"count".*such a gap/],
      [response({ count: '2' }), /"count".*such a gap/],
      [response({ responses: [] }), /"responses" is not kept.*such a gap/],
      // The notes are full before the gap.
      [
        `${JSON.stringify({ key: 'A', value: 'x', ...numbered(30) })}\n{"key":"B","value":"x","expiration":1}`,
        /has expired.*such a gap/,
      ],
    ];
    for (const [text, reason, flags = ''] of files) {
      save('file', text);
      const said = await refusal(`import @file --prefix p/ --prune${flags}`);
      expect(said, text).toMatch(new RegExp(`^3 .*Error: [^\\n]*${reason.source}`, 's'));
      expect((await run(`import @file --prefix p/ --dry-run${flags}`)).code, text).toBe(0);
    }
    save('file', response({ count: 1 }));
    expect((await run('import @file --prefix p/ --prune')).code).toBe(0);
    expect(await under(etcd, 'p/')).toEqual({ A: 'x' });
  });

  it('knows all keys of an export of several parts, and refuses one beyond its limit', async () => {
    const { etcd, run, save, refusal, directory } = await start();
    await seed(etcd, 'p/', { ...OLD, C: 'old' });
    const padding = ' '.repeat(importLimits.partBytes);
    save('file', `{"key":"A","value":"old"}\n{${padding}"key":"B","value":"new"}\n`);
    expect((await run('import @file --prefix p/ --prune --atomic')).code).toBe(0);
    expect(await under(etcd, 'p/')).toEqual({ A: 'old', B: 'new' });
    truncateSync(join(directory, 'file'), importLimits.wholeBytesMax + 1);
    expect(await refusal('import @file --prefix p/ --prune')).toMatch(/^3 .*may have 128 MiB/);
  });

  it('spares a held lock and a registration, and deletes a key with a deadline', async () => {
    const { etcd, run, meanwhile } = await start();
    await seed(etcd, 'p/', { A: 'old' });
    const expiresAt = Date.now() + 3_600_000;
    await etcd.put('p/timed').value('old').expiresAt(expiresAt);
    await etcd.lease(600).put('p/nodes/1').value('up');
    const locks = [await etcd.lock('p/first').ttl(600).acquire()];
    meanwhile(async () => locks.push(await etcd.lock('p/second').ttl(600).acquire()));
    const pruned = await run(`${PRUNE} --atomic`);
    expect([pruned.code, pruned.errors]).toEqual([0, expect.stringMatching(/2 keys had a lease/)]);
    expect(locks).toHaveLength(2);
    for (const { held } of locks)
      expect((await etcd.txn().and(held).commit()).succeeded).toBe(true);
    expect([await etcd.get('p/nodes/1'), await etcd.get('p/timed')]).toEqual(['up', null]);
    await run(undoIn(pruned));
    expect((await etcd.get('p/timed').withDeadlines().kv())?.expiresAt).toBe(expiresAt);
  });

  it.each(['p/', ''])('deletes metadata with its key, in the namespace "%s"', async (namespace) => {
    const { etcd, run } = await start();
    const kv = new EtcdKV(etcd.namespace(`n/${namespace}`));
    const name = (key: string) => `p/${key}`.slice(namespace.length);
    for (const key of ['A', 'B']) await kv.put(name(key), 'new', { metadata: { of: key } });
    const pruned = await run('import @a.env --prefix n/p/ --prune');
    expect([pruned.code, await etcd.getAll().count()]).toEqual([0, 2]);
    expect((await kv.getWithMetadata(name('A'))).metadata).toEqual({ of: 'A' });
    await run(undoIn(pruned));
    expect((await kv.getWithMetadata(name('B'))).metadata).toEqual({ of: 'B' });
  });

  it('refuses records with indexes, in the store and in the file', async () => {
    const { etcd, run, save, refusal } = await start();
    const users = collection<{ email: string }>('users').unique('email', ({ email }) => email);
    for (const id of ['A', 'B'])
      await records(etcd.namespace('p/')).create(users, id, { email: id });
    await seed(etcd, 'p/', { A: 'old' });
    save('file', (await run('export --prefix p/ --strip-prefix')).output);
    for (const line of ['@a.env --prefix p/', '@a.env --prefix p/users/id/', '@file --prefix q/']) {
      expect(await refusal(`import ${line} --prune`)).toMatch(/^3 .*indexes of the records/s);
    }
  });

  describe.each(['', ' --atomic'])('beside another client%s', (flag) => {
    it.each([
      ['changes a key to delete', 'B', 'theirs'],
      ['changes a key to write', 'A', 'theirs'],
      ['changes a key that was right', 'C', 'theirs'],
      ['deletes a key that was right', 'C', null],
      ['creates a key', 'D', 'theirs'],
    ])('keeps the work of one that %s, and exits with 11', async (_, key, value) => {
      const { etcd, run, save, meanwhile } = await start();
      await seed(etcd, 'p/', { ...OLD, C: 'same' });
      save('a.env', 'A=new\nC=same');
      meanwhile(() => (value ? etcd.put(`p/${key}`, value) : etcd.delete().key(`p/${key}`)));
      expect([(await run(PRUNE + flag)).code, await etcd.get(`p/${key}`)]).toEqual([11, value]);
      expect((await run(PRUNE + flag)).code).toBe(0);
      expect(await under(etcd, 'p/')).toEqual({ A: 'new', C: 'same' });
    });
  });

  it.each([
    ['an error', 13, async () => DENIED()],
    ['a signal', 5, async () => void process.listeners('SIGINT').at(-1)?.('SIGINT')],
  ])('has deleted nothing when %s stops its writes, and continues', async (_, code, stop) => {
    const { etcd, run, save, onRequest } = await start();
    await seed(etcd, 'p/', OLD);
    const wanted = { ...numbered(300), A: 'new' };
    save('file', JSON.stringify(wanted));
    onRequest(async (body) => (isWrite(body) && body.includes(btoa('p/A')) ? stop() : undefined));
    expect((await run('import @file --prefix p/ --prune')).code).toBe(code);
    expect(await etcd.get('p/B')).toBe('old');
    onRequest(async () => {});
    expect((await run('import @file --prefix p/ --prune')).code).toBe(0);
    expect(await under(etcd, 'p/')).toEqual(wanted);
  });

  it('deletes nothing if a full store refuses its writes, but can make room', async () => {
    const { etcd, run, save, refusal } = await start({ ETCD_QUOTA_BACKEND_BYTES: '1000000' });
    await seed(etcd, 'p/', OLD);
    const fill = async () => {
      for (let at = 0; at < 200; at++) await etcd.put(`p/K${at}`, 'x'.repeat(20_000));
    };
    await expect(fill()).rejects.toThrow('space exceeded');
    save('a.env', `A=${'x'.repeat(50_000)}`);
    for (const flag of ['', ' --atomic']) {
      expect(await refusal(PRUNE + flag)).toMatch(/^1 .*space exceeded/s);
    }
    save('a.env', 'A=old');
    expect((await run(`${PRUNE} --atomic`)).code).toBe(0);
    expect(await under(etcd, 'p/')).toEqual({ A: 'old' });
  });

  it('acts on the named cluster alone', async () => {
    const { site, etcd, run } = await start();
    const shop = etcd.cluster('shop');
    for (const each of [etcd, shop]) await site.hurry(seed(each, 'p/', OLD));
    const pruned = await run(`${PRUNE} --atomic --cluster shop`);
    expect([pruned.code, pruned.errors]).toEqual([0, expect.stringMatching(/undo: .*shop/)]);
    expect([await under(etcd, 'p/'), await under(shop, 'p/')]).toEqual([OLD, { A: 'new' }]);
  });
});

describe('--atomic', () => {
  it('writes one revision, as large as the cluster allows', async () => {
    const { etcd, run, save, revision } = await start({ ETCD_MAX_TXN_OPS: '400' });
    await seed(etcd, 'p/', OLD);
    const [wanted, before] = [{ ...numbered(300), A: 'new' }, await revision()];
    save('file', JSON.stringify(wanted));
    expect((await run('import @file --prefix p/ --prune --atomic')).code).toBe(0);
    expect([await under(etcd, 'p/'), await revision()]).toEqual([wanted, before + 1]);
  });

  it.each([
    [{}, numbered(129), 'ETCD_MAX_TXN_OPS'],
    [{ ETCD_MAX_TXN_OPS: '8' }, numbered(9), 'ETCD_MAX_TXN_OPS'],
    [{}, numbered(3, 'x'.repeat(600_000)), 'ETCD_MAX_REQUEST_BYTES'],
    [{}, numbered(5, 'x'.repeat(600_000)), 'larger than max'],
  ])('writes nothing beyond a limit of the cluster (%#)', async (variables, values, name) => {
    const { save, refusal } = await start(variables);
    save('file', JSON.stringify(values));
    expect(await refusal('import @file --atomic')).toMatch(
      new RegExp(`^1 .*Error: .*${name}`, 's'),
    );
  });

  it('warns of the usual limits in a preview', async () => {
    const { run } = await start();
    const input = JSON.stringify(numbered(129));
    expect((await run('import --atomic --dry-run', { input })).errors).toContain('129 operations');
  });

  it('writes nothing if one key has changed meanwhile', async () => {
    const { etcd, run, meanwhile } = await start();
    await seed(etcd, 'p/', OLD);
    meanwhile(() => etcd.put('p/B', 'theirs'));
    expect((await run(`${PRUNE} --atomic`)).code).toBe(11);
    expect(await under(etcd, 'p/')).toEqual({ A: 'old', B: 'theirs' });
  });
});

describe('--strip-prefix', () => {
  const EXPORT = 'export --prefix s/ --strip-prefix';

  it('promotes values, metadata and deadlines, but no leased key', async () => {
    const { etcd, run, save } = await start();
    const entry = { expiration: Math.floor(Date.now() / 1_000) + 3_600, metadata: 'm' };
    await new EtcdKV(etcd.namespace('s/')).put('A', 'new', entry);
    await etcd.lease(600).put('s/nodes/1').value('up');
    await etcd.lock('s/job').ttl(600).acquire();
    await seed(etcd, 'p/', OLD);
    const { output, errors } = await run(EXPORT);
    expect(JSON.parse(output)).toEqual({ key: 'A', value: 'new', ...entry });
    expect(errors).toMatch(/^note: 1 key had a lease; such keys are left out\nnote: 1 key held/);
    save('file', output);
    expect((await run('import @file --prefix p/ --prune --atomic')).code).toBe(0);
    expect((await new EtcdKV(etcd.namespace('p/')).list()).keys).toEqual([{ name: 'A', ...entry }]);
    expect((await run('import @file --prefix p/ --prune --dry-run')).output).toBe('');
  });

  it('prints nothing if a later page fails', async () => {
    const { run, onRequest } = await start();
    await run('import --prefix s/', { input: JSON.stringify(numbered(600)) });
    let pages = 0;
    onRequest(async (body) => (JSON.parse(body).limit > 1 && ++pages > 1 ? DENIED() : undefined));
    expect(await run(EXPORT)).toMatchObject({ code: 13, output: '' });
    expect(pages).toBeGreaterThan(1);
  });

  it('refuses what it cannot strip', async () => {
    const { etcd, refusal } = await start();
    for (const keys of ['', ' s/', ' --prefix s', ' --from-key s/']) {
      expect(await refusal(`export --strip-prefix${keys}`)).toMatch(/^128 .*ends in \//);
    }
    await new EtcdKV(etcd.namespace('s')).put('/A', 'v', { metadata: 'm' });
    expect(await refusal(EXPORT)).toMatch(/^1 .*"s\/A".*shorter namespace/);
    await etcd.put('s/', 'v');
    expect(await refusal(EXPORT)).toMatch(/^1 .*"s\/".*nothing would be left/);
  });
});

describe('a list of changes', () => {
  const LISTS = [
    'diff --prefix p/ --rev REV',
    'log --prefix p/',
    'log --prefix p/ -w json',
    'undo NEXT --dry-run',
    'undo NEXT',
    'restore --prefix p/ --rev REV --dry-run',
    'restore --prefix p/ --rev REV',
  ];

  /** What each list prints of the import of this file, at a terminal whose user declines. */
  async function listsOf(site: Awaited<ReturnType<typeof start>>, flags = '') {
    const [texts, before] = [new Map<string, string>(), await site.revision()];
    const list = async (line: string) => {
      const typed = line.replace('REV', `${before}`).replace('NEXT', `${before + 1}`) + flags;
      const { output, errors } = await site.run(typed, { isTTY: true, input: 'n\n' });
      texts.set(line, output + errors);
    };
    const push = 'import @file --prefix p/ --prune --atomic';
    for (const line of [`${push} --dry-run`, push, `${push} -y`, ...LISTS]) await list(line);
    return texts;
  }

  it('shows the first difference of a long value', async () => {
    const site = await start();
    const origins = ['https://staging.shop.example', 'https://admin.staging.shop.example'];
    await site.etcd.put('p/A', JSON.stringify(origins));
    site.save('file', JSON.stringify({ A: JSON.stringify([...origins, 'added.example']) }));
    for (const [line, text] of await listsOf(site)) {
      if (!line.endsWith('-y')) expect(text, line).toContain('added.example');
    }
  });

  it('shows what differs beside an equal value', async () => {
    const { etcd, run } = await start();
    await new EtcdKV(etcd.namespace('p/')).put('A', 'v', { metadata: 1 });
    const preview = async (more: object) => {
      const input = JSON.stringify({ key: 'A', value: 'v', metadata: 1, ...more });
      return (await run('import --prefix p/ --dry-run', { input })).output;
    };
    expect(await preview({ metadata: 2 })).toBe('~ p/A  v -> v  metadata: 1 -> 2\n');
    expect(await preview({ expiration_ttl: 60 })).toBe(
      '~ p/A  v -> v  deadline: none -> in 60 s\n',
    );
    expect(await preview({ expiration: 4e9 })).toMatch(/v {2}deadline: none -> 2096-/);
  });

  it('has each key with --keys-only, but no value and no metadata', async () => {
    const site = await start();
    const kv = new EtcdKV(site.etcd.namespace('p/'));
    for (const key of ['changed', 'gone', 'kept'])
      await kv.put(key, 'secret', { metadata: 'secret' });
    const lines = ['changed', 'made', 'kept'].map((key) => {
      const value = key === 'kept' ? 'secret' : 'new secret';
      return JSON.stringify({ key, value, metadata: 'new secret' });
    });
    site.save('file', lines.join('\n'));
    for (const [line, text] of await listsOf(site, ' --keys-only')) {
      expect(text, line).not.toContain('secret');
      if (line.endsWith('-y')) continue;
      for (const key of ['changed', 'gone', 'kept', 'made'])
        expect(text, line).toContain(`p/${key}`);
    }
  });
});

describe('an error with --keys-only', () => {
  it.each([
    ['a.json', '{"A": "1" "secret"}'],
    ['a.yaml', 'A: !secret'],
    ['a.yaml', 'A: *secret'],
    ['a.yaml', 'A: {secret: 1, secret: 2}'],
    ['a.env', 'A=x$secret', ' --variables expand'],
  ])('does not cite %s: %s', async (name, text, flags = '') => {
    const { save, refusal } = await start();
    save(name, text);
    const line = `import @${name} --nested json${flags}`;
    expect(await refusal(line)).toContain('secret');
    const said = await refusal(`${line} --keys-only`);
    expect(said).toMatch(/^3 Error: line 1: .*--keys-only hides the reason/);
    expect(said).not.toContain('secret');
  });

  it('still names the flags that decide how to read a file', async () => {
    const { refusal } = await start();
    expect(await refusal('import --keys-only', { input: 'a:\n  b: 1' })).toContain('--nested keys');
  });

  it('does not cite a file that breaks while it is read', async () => {
    const { run, save, onRequest } = await start();
    const first = `{"key":"A","value":"1"}\n{${' '.repeat(importLimits.partBytes)}"key":"B",`;
    save('file', `${first}"value":"2"}`);
    onRequest(async () => save('file', `${first}"value" "secret"}`));
    const { code, errors } = await run('import @file --keys-only');
    expect([code, errors]).toEqual([3, expect.stringContaining('hides the reason')]);
    expect(errors).not.toContain('secret');
  });

  it('has no value after a conflict, a refusal or a cut response', async () => {
    const { site, etcd, run, save, meanwhile, onRequest } = await start();
    await seed(etcd, 'p/', { A: 'secret', B: 'secret' });
    save('a.env', 'A=new secret');
    const failures = [
      () => meanwhile(() => etcd.put('p/A', 'their secret')),
      () => onRequest(async (body) => (isWrite(body) ? DENIED() : undefined)),
      () =>
        onRequest(async (body) => {
          const path = body.includes('"success"') ? 'txn' : 'range';
          const whole = await site.binding.fetch(`http://etcd/v3/kv/${path}`, {
            method: 'POST',
            body,
          });
          return new Response((await whole.text()).slice(0, isWrite(body) ? -1 : undefined), whole);
        }),
    ];
    for (const prepare of failures) {
      prepare();
      const { code, output, errors } = await run(`${PRUNE} --keys-only`);
      expect(code, errors).not.toBe(0);
      expect(output + errors).not.toMatch(/secret|c2VjcmV0/);
    }
  });
});
