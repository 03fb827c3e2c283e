import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { factsOf } from '../../src/cli/access.ts';
import { chooseTarget } from '../../src/cli/logins/choose_target.ts';
import { withConfined, withPlain } from '../../src/cli/logins/confined.ts';
import { profilesPath, readSaved, writeSaved } from '../../src/cli/logins/profiles.ts';
import { textOf } from '../owner_model/machine.ts';

/** The facts that tie a login to a folder, as real folders and git give them. */

const TOOLS = `
  worker() { mkdir -p $1; printf "name = '$2'\n$3\n" > $1/wrangler.toml; }
  store() { worker $1 api "$2\n[[durable_objects.bindings]]\nname = 'MEMBER'"; }
  commit() { (cd $1; git init; git add .; git -c user.name=a -c user.email=a@a.test commit -m $1) }
  mono() { store $1/store; worker $1/web web "[[services]]\nservice = 'api'"; commit $1; }
  apart() { store $1/packages/db; worker $1/apps/web web "[[services]]\nservice = 'api'"; }
  workspace() { apart $1; echo '{"workspaces":["*/*"]}' > $1/package.json; }
  pnpm() { printf "packages:\n- 'apps/*' # x/*\n- packages/**\n- '!**/old'" > $1/pnpm-workspace.yaml; }
  move() { mkdir -p $2; mv $1/wrangler.toml $2; }
  jsonc() {
    rm $1/wrangler.toml
    echo '{"name":"api","durable_objects":{"bindings":[{"name":"MEMBER"}]}}' > $1/wrangler.jsonc
  }
  back() { git -C $1 checkout HEAD~; }
  shallow() { git clone --depth 1 "file://$PWD/$1" $2; }
  origin() { git -C $1 config remote.origin.url $2; }`;

const MONO = 'mono a, login a/store A';
const REMOTE = 'mono a, origin a https://me:secret@git.test/a, login a/store A';
const MOVED = 'mono a, move a/store a/db, commit a, login a/db A';
const TWINS = 'store a/eu, store a/us, commit a, login a/eu EU';
const TEMPLATE = 'worker t x, commit t, git clone t a, git clone t b, origin a one, origin b two';
const BEFORE_GIT = 'store a, login a A, commit a';
const all = (target: string) => ({ b: target, 'b/store': target, 'b/web': target });

it.skipIf(process.platform === 'win32').each<[string, Record<string, string>]>([
  ['store a, commit a, login a A, move a a/db', { a: 'A', 'a/db': 'A' }],
  ['store a, login a A, move a a/db, store b', { 'a/db': 'A', b: 'refuses: A' }],
  ['store a/db, login a/db A, move a/db a', { a: 'A' }],
  ['store a, commit a, login a A, move a a/db, commit a, git clone a b', { 'b/db': 'A' }],
  ['store a, commit a, git clone a a/b, login a A, login a/b B, rm -rf a/b', { a: 'A' }],
  ['mono a, move a/store a/db, commit a, store a/store, login a/store A', { 'a/db': 'refuses: A' }],
  ['store a, login a A, store a/db', { 'a/db': 'refuses: A' }],
  ['store a, commit a, login a A, move a a/db, commit a/db', { 'a/db': 'endpoints' }],
  [`${MONO}, move a/store a/db, commit a`, { 'a/db': 'A', 'a/web': 'A' }],
  [`${MONO}, store a/db, commit a, rm -r a/store, commit a`, { 'a/db': 'A' }],
  [`${MONO}, move a/store a/db, commit a, jsonc a/db, commit a`, { 'a/db': 'A', 'a/web': 'A' }],
  [`${MONO}, git clone a b, move b/store b/db, commit b`, { 'b/db': 'A', 'b/web': 'A' }],
  [`${MONO}, store a/db, commit a, git clone a b`, { 'b/store': 'A', 'b/db': 'refuses: A' }],
  [`${MONO}, store a/db, login a/db B, move a/db a/c, rm -r a/store`, { 'a/c': 'refuses: A,B' }],
  [`${MONO}, git clone a b, rm -r b/store, worker b/db other, commit b`, { 'b/web': 'refuses: A' }],
  ['store a/x, store a/y, commit a, login a/x A, mv a/x a/z, commit a', { 'a/y': 'refuses: A' }],
  [`${TWINS}, rm -r a/eu, commit a`, { 'a/us': 'refuses: EU' }],
  [`${TWINS}, git clone a b, rm -r b/eu`, { 'b/us': 'refuses: EU' }],
  [`${TEMPLATE}, store a/db, store b/store, login a/db A`, { 'b/store': 'refuses: A' }],
  [`${MOVED}, back a`, { a: 'A', 'a/store': 'A', 'a/web': 'A' }],
  [`${MOVED}, git clone a b, back b, worker c blog, login c B`, all('A')],
  [`${BEFORE_GIT}, cp -r a b, git clone a c`, { b: 'A', c: 'A' }],
  [`${BEFORE_GIT}, git clone a b, rm -rf a`, { b: 'A' }],
  [`${BEFORE_GIT}, mv a c, git clone c b`, { b: 'A', c: 'A' }],
  [
    `${BEFORE_GIT}, store b, commit b, rm -rf a, git clone b c`,
    { b: 'refuses: A', c: 'refuses: A' },
  ],
  ['store a/db, worker a/web web, login a/db A, commit a, mv a b', { 'b/web': 'A' }],
  [`${MONO}, cp -r a/web b, commit b, login . B`, { b: 'refuses: A,B' }],
  [`login . B, ${MONO}, mono b`, all('B')],
  [`${MONO}, mono b, login b/store B`, { 'a/web': 'A', 'b/web': 'B' }],
  [`login . B, ${MONO}, cp -r a/web b, commit b`, { b: 'refuses: A,B' }],
  [
    'workspace a, workspace b, login a/packages/db A',
    { 'a/apps/web': 'A', 'b/apps/web': 'refuses: A' },
  ],
  ['apart a, pnpm a, login a/packages/db A, mv a b', { 'b/apps/web': 'A' }],
  ['workspace a, login a/packages/db A, mv a/packages/db a/packages/kv', { 'a/apps/web': 'A' }],
  ['workspace a, store a/x/db, login a/x/db A', { 'a/apps/web': 'refuses: A' }],
  ['workspace a, store a/apps/db, login a/apps/db A, login a/packages/db B', { 'a/apps/web': 'A' }],
  ['workspace a, workspace a/x/y, login a/x/y/packages/db A', { 'a/apps/web': 'refuses: A' }],
  ['apart a, pnpm a, move a/packages/db a/x/db, login a/x/db A', { 'a/apps/web': 'refuses: A' }],
  ['apart a, pnpm a, store a/packages/old, login a/packages/db A', { 'a/apps/web': 'A' }],
  ['workspace a, login a/apps/web A', { 'a/packages/db': 'A' }],
  ['apart a, echo {} > a/package.json, login a/packages/db A', { 'a/apps/web': 'A' }],
  ['apart a, login a/packages/db A, mv a b', { 'b/apps/web': 'A' }],
  ['apart a, mv a/apps/web a, login a/web A', { 'a/packages/db': 'A' }],
  ['apart a, login a/packages/db A, login a/apps/web A x', { 'a/packages/db --profile x': 'A' }],
  ['apart a, login a/apps/web A, mv a b', { 'b/packages/db': 'A' }],
  ['apart a, store b, login b A, login a/apps/web A', { 'a/packages/db': 'refuses: A' }],
  ['apart a, store b, login b A, rm -r b, login a/apps/web A', { 'a/packages/db': 'A' }],
  [
    'apart h/a, store h/b, login h/b A, login h/a/apps/web A, mv h/b h/c',
    { 'h/a/packages/db': 'refuses: A' },
  ],
  [
    'apart a, store b, sed -i.old s:api:blog: b/wrangler.toml, login b A, login a/apps/web A, mv b c',
    { 'a/packages/db': 'refuses: A' },
  ],
  ['apart a, store b, login b B, login a/apps/web A', { 'a/packages/db': 'refuses: A,B' }],
  ['apart a, worker a/apps/web web, login a/apps/web A', { 'a/packages/db': 'refuses: A' }],
  ['apart a, store a/x/db, login a/apps/web A', { 'a/packages/db': 'refuses: A' }],
  [
    'apart c/a, apart c/b, login c/a/apps/web A',
    { 'c/a/packages/db': 'A', 'c/b/packages/db': 'refuses: A' },
  ],
  ['apart a, store b, login b B, login a/packages/db A', { 'a/apps/web': 'refuses: A,B' }],
  ['apart a, store a/packages/db/dist, login a/packages/db A', { 'a/apps/web': 'A' }],
  [
    'apart c/a, apart c/b, login c/a/packages/db A',
    { 'c/a/apps/web': 'A', 'c/b/apps/web': 'refuses: A' },
  ],
  ['apart a, store a/x/y/z/db, login a/packages/db A', { 'a/apps/web': 'refuses: A' }],
  ['apart a, mv a/packages b, login b/db A', { 'a/apps/web': 'refuses: A' }],
  ['workspace c/a, mv c/a/apps c/b, login c/a/packages/db A', { 'c/b/web': 'refuses: A' }],
  [`${MONO}, shallow a b`, all('A')],
  ['mono b, shallow b a, login a/store A', all('A')],
  [`${MONO}, shallow a b, login . A`, all('A')],
  [`${MONO}, shallow a b, login . B`, all('refuses: A,B')],
  [`${MONO}, shallow a b, origin b elsewhere, login . B`, all('refuses: A,B')],
  [`${MONO}, cp -r a b, rm -rf b/.git, login . B`, all('refuses: A,B')],
  [`${MONO}, mono c, shallow c b`, { 'b/store': 'refuses: A', 'b/web': 'refuses: A' }],
  [`${REMOTE}, shallow a b, origin b git@git.test:a.git, rm -rf a`, all('A')],
  [`${REMOTE}, mono b, origin b git@git.test:a.git`, { 'b/store': 'endpoints' }],
  [`store a, commit a, login a A, git clone a b, store b "account_id = '1'"`, { b: 'A' }],
  [`store a "account_id = '1'", login a A, cp -r a b, store c`, { b: 'A', c: 'refuses: A' }],
  ['store a, commit a, store b, commit b, login a A, hook b', { b: 'endpoints' }],
  [`${MONO}, mono b, mkdir c`, { b: 'refuses: A', c: 'A' }],
  ['worker a blog, login a A, store b/apps/db, git init b', { b: 'refuses: A' }],
  ['workspace a, commit a, login a/packages/db A, cp -r a b, rm -rf b/.git', { b: 'A' }],
  ['mono a, cp -r a/web b, commit b, login b A', { a: 'A' }],
  ['worker a blog, login a A, workspace b', { b: 'refuses: A', 'b/apps': 'refuses: A' }],
  ['workspace a, login a/packages/db A, mv a b', { b: 'A' }],
  ['mono a, login a A, mono b, git clone a c', { b: 'refuses: A', c: 'A' }],
  [`${TEMPLATE}, here a A`, { a: 'A', b: 'refuses: A', 'b --profile prod': 'refuses: A' }],
  [`${TEMPLATE}, here a A, rm -rf a, mv b a`, { a: 'refuses: A' }],
  ['mono t, git clone t a, here a A, rm -rf a, git clone t a', { a: 'A' }],
  ['store a, here a A, commit a, git init a/b', { a: 'A', 'a/b': 'refuses: A' }],
  ['store a, here a A, mv a b', { b: 'refuses: A' }],
  ['store a, mkdir a/b, here a/b B', { a: 'refuses: B', 'a/b': 'B' }],
  ['store a, mkdir a/b, login a A, here a/b B', { a: 'A', 'a/b': 'B' }],
])('after %s, commands reach %j', (steps, targets) => {
  const cwd = realpathSync(mkdtempSync(join(tmpdir(), 'edgetcd-')));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const env = { HOME: cwd, PATH: process.env['PATH'] };
  const factsIn = (folder: string) => factsOf(env, join(cwd, folder));
  for (const step of steps.split(', ')) {
    const [verb, folder = '', endpoint = '', name = 'prod'] = step.split(' ');
    if (verb === 'hook') {
      vi.stubEnv('GIT_DIR', join(cwd, folder, '.git'));
      onTestFinished(() => void vi.unstubAllEnvs());
    } else if (verb === 'login' || verb === 'here') {
      const save = verb === 'here' ? withConfined : withPlain;
      const { place } = factsIn(folder);
      writeSaved(env, save(readSaved(env), place, name, { endpoints: [endpoint] }));
    } else execFileSync('sh', ['-ec', `${TOOLS}\n${step}`], { cwd, env, stdio: 'pipe' });
  }
  const reached = Object.keys(targets).map((it) => {
    const [folder = '', profile = null] = it.split(' --profile ');
    return [it, textOf(chooseTarget({ profile }, factsIn(folder)))];
  });
  expect(Object.fromEntries(reached)).toEqual(targets);
  expect(readFileSync(profilesPath(env), 'utf8')).not.toContain('secret');
});
