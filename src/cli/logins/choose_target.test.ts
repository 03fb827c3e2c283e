import { describe, expect, it } from 'vitest';
import { app, Machine, store, textOf } from '../../../test/owner_model/machine.ts';
import type { Flags } from './choose_target.ts';
import type { Profile } from './login.ts';

/** Examples of the rule. test/integration/login_histories.test.ts checks its properties. */

const FOLDERS = {
  '/shop': store('shop', { firstCommit: 's' }),
  '/shop/mailer': app('mailer'),
  '/blog': store('blog', { account: 'ours', firstCommit: 'a' }),
  '/repo': { firstCommit: 'r' },
  '/repo/apps/store': store('store'),
  '/repo/apps/billing': store('billing'),
  '/repo/apps/web': app('web'),
  '/repo/other/store': store('store'),
  '/worktree': { firstCommit: 'r' },
  '/worktree/apps/store': store('store'),
  '/worktree/apps/web': app('web'),
  '/fork': { firstCommit: 'r' },
  '/fork/apps/store': store('fork-store'),
  '/fork/apps/web': app('fork-web'),
  '/me/code/apps/wiki': store('wiki', { inode: 99 }),
  '/site': app('site'),
  '/reused': store('wiki', { inode: 99 }),
  '/clone': store('blog', { account: 'ours', firstCommit: 'a' }),
  '/twin': store('blog', { account: 'ours', firstCommit: 'a' }),
  '/copy': store('blog'),
  '/namesake': store('blog', { firstCommit: 'b' }),
  '/customer': store('blog', { account: 'theirs', firstCommit: 'a' }),
};

const [PROD, REMOTE, LOCAL] = [{ profile: 'prod' }, { isRemote: true }, { isLocal: true }];
const [STORE, BILLING, WEB] = ['/repo/apps/store', '/repo/apps/billing', '/repo/apps/web'];
const WIKI = '/me/code/apps/wiki';

/** What has happened, the folder of the command, its target, and its flags. */
type Case = readonly [steps: string, folder: string, target: string, flags?: Flags];

const CASES: Readonly<Record<string, readonly Case[]>> = {
  'no login': [
    ['', '/shop', 'endpoints'],
    ['', '/shop', 'unknown profile', PROD],
    ['login /blog blog', '/shop', 'endpoints'],
    ['login /shop shop, logout /shop prod', '/shop', 'endpoints'],
  ],
  'two projects': [
    ['login /shop shop, login /blog blog', '/shop/src', 'shop'],
    ['0.5.0 /shop shop, 0.5.0 /blog blog', '/shop', 'shop', PROD],
    ['0.4.0 /shop shop, login /blog blog', '/shop', 'shop'],
    ['login /shop shop, login /home other', '/shop', 'shop'],
    ['login /blog blog', '/shop', 'refuses: blog', PROD],
    ['login /blog blog blog-prod', '/shop', 'blog', { profile: 'blog-prod' }],
    ['login /blog blog, login /home blog other', '/shop', 'refuses: blog'],
    ['login /shop shop, login /blog blog', '/shop', 'blog', { ...PROD, endpoints: ['blog'] }],
    ['login /shop shop', '/shop', 'shop', { ...PROD, endpoints: ['tunnel'] }],
    ['login /shop shop', '/shop', 'endpoints', { endpoints: ['shop'] }],
  ],
  'a folder without a project': [
    ['0.4.0 /shop shop, 0.4.0 /blog blog', '/home', 'blog'],
    ['login /shop shop', '/home', 'shop'],
    ['0.4.0 /shop shop, login /shop shop', '/home', 'shop'],
    ['login /shop shop, login /home other', '/home', 'other'],
    ['login /shop shop, 0.4.0 /home other', '/home', 'other'],
    ['login /shop shop, 0.5.0 /home other', '/home', 'other'],
    ['0.4.0 /home other, login /shop shop, 0.4.0 /home other', '/home', 'other'],
    ['login /shop shop, login /blog blog', '/home', 'refuses: blog,shop'],
    ['login /shop shop, login /blog blog', '/home', 'refuses: blog,shop', PROD],
    ['0.5.0 /shop shop, 0.5.0 /blog blog', '/home', 'refuses: blog,shop'],
    ['0.5.0 /shop shop, 0.5.0 /home other', '/home', 'other'],
    ['0.4.0 /home other, 0.5.0 /shop shop', '/home', 'other', PROD],
    ['0.4.0 /home other, 0.5.0 /clone blog', '/home', 'other'],
    ['login /home other, 0.5.0 /shop shop', '/home', 'other'],
    ['login /home other, login /shop shop', '/home', 'other'],
    ['login /home other, login /shop shop, login /home other', '/home', 'other'],
    ['login /shop shop live, login /blog blog, switch /home live', '/home', 'shop'],
    ['login /shop shop live, login /blog blog', '/home', 'shop', { profile: 'live' }],
    ['login /home tools tools, login /repo test', '/home', 'refuses: test,tools'],
    ['login /home tools tools, login /home test', '/home', 'test'],
    ['login /me tools tools, login /repo test', '/me', 'test'],
  ],
  'a monorepo': [
    [`0.4.0 ${STORE} prod, login ${STORE} test test`, '/repo', 'refuses: prod,test'],
    [`0.4.0 ${STORE} prod, 0.5.0 ${STORE} test test`, '/repo', 'refuses: prod,test'],
    [`0.4.0 ${STORE} prod, login ${STORE} test test`, '/repo', 'test', { profile: 'test' }],
    [`login ${STORE} prod, login ${STORE} test test`, '/repo', 'test'],
    [`login /blog blog, login ${STORE} store`, '/repo/scripts', 'store'],
    [`login ${STORE} store, login /blog blog`, '/repo', 'store'],
    [`login ${BILLING} billing, login ${STORE} store`, '/repo', 'refuses: billing,store'],
    [`login ${BILLING} billing, login ${STORE} store`, BILLING, 'billing'],
    [`0.4.0 ${STORE} prod, login ${STORE} test test`, BILLING, 'refuses: prod,test'],
    ['login /repo test', STORE, 'test'],
    ['login /repo test test, login /home other, login /blog blog', '/repo', 'refuses: other,test'],
    ['login /repo test test, login /home other', WEB, 'refuses: other,test'],
    ['login /repo test test, login /home other', WEB, 'other', PROD],
    ['login /repo test test, login /home other', '/shop', 'other'],
    ['login /repo test test, login /home other, switch /repo prod', '/repo', 'other'],
    [`login /repo test test, login ${STORE} prod, login /home prod`, '/repo', 'prod'],
    [`login ${STORE} prod, login /repo test test, login /home other`, STORE, 'prod'],
    [`login ${STORE} prod, login /repo test test`, STORE, 'refuses: prod,test'],
    [`login ${STORE} prod, login /repo test test`, STORE, 'prod', PROD],
    [`login ${STORE} prod, login /repo test test, switch ${STORE} prod`, STORE, 'prod'],
    [`login /repo test test, login ${STORE} prod`, STORE, 'prod'],
  ],
  'a project without git': [
    [`login ${WIKI} wiki, login /me other`, WIKI, 'wiki'],
    [`login ${WIKI} wiki, login /me/notes other`, WIKI, 'wiki'],
    [`0.5.0 ${WIKI} wiki, login /notes other`, WIKI, 'wiki'],
    [`login ${WIKI} wiki, login /me/code test test`, WIKI, 'refuses: test,wiki'],
    [`login /me/code test test, login ${WIKI} wiki`, WIKI, 'wiki'],
    [`login ${WIKI} wiki, login /me/code test, move ${WIKI} /a`, '/a', 'refuses: test,wiki'],
  ],
  'a Worker without members': [
    [`login ${STORE} store`, WEB, 'store'],
    [`0.5.0 ${STORE} store`, WEB, 'store', PROD],
    [`login /blog blog, login ${STORE} store`, WEB, 'store', PROD],
    [`0.4.0 ${STORE} prod, login ${STORE} test test`, WEB, 'refuses: prod,test'],
    [`login ${WEB} other, login /shop shop`, WEB, 'other'],
    [`login ${STORE} prod, login ${WEB} test test`, STORE, 'refuses: prod,test'],
    [`login ${WEB} prod, login ${STORE} test test`, WEB, 'refuses: prod,test'],
    [`login ${WEB} store`, STORE, 'store'],
    [`0.4.0 ${STORE} prod, login ${WEB} test test`, STORE, 'refuses: prod,test'],
    [`0.4.0 /shop shop, login ${WEB} other`, '/shop', 'shop'],
    ['login /shop shop, login /blog blog', '/shop/mailer', 'shop'],
    ['login /shop shop, login /shop/mailer other', '/shop/mailer', 'other'],
  ],
  'a clone or a moved project': [
    ['0.4.0 /shop shop, login /blog blog', '/clone', 'refuses: blog,shop'],
    ['0.4.0 /shop shop, login /blog blog', '/copy', 'refuses: blog,shop', PROD],
    ['0.4.0 /shop shop, 0.5.0 /blog blog', '/clone', 'refuses: blog,shop'],
    ['0.4.0 /shop shop, login /blog blog, move /blog /new', '/new', 'blog'],
    ['0.4.0 /shop shop, 0.5.0 /blog blog, move /blog /new', '/new', 'refuses: blog,shop'],
    ['0.5.0 /clone blog, move /clone /new', '/new', 'refuses: blog'],
    ['0.4.0 /shop shop, 0.5.0 /clone blog, move /clone /new', '/new', 'refuses: blog,shop'],
    ['0.4.0 /shop shop, login /blog blog, move /blog /new', '/shop', 'shop'],
    ['login /blog blog, move /blog /new, login /new test test, move /new /blog', '/blog', 'test'],
    ['login /blog blog, move /blog /new, login /new test test', '/new', 'blog', PROD],
    ['login /blog blog, login /shop shop, move /blog /new, move /shop /blog', '/blog', 'shop'],
    [
      `login ${STORE} prod, login /repo test, move /repo /moved`,
      '/moved/apps/store',
      'refuses: prod,test',
    ],
    [`login ${WEB} store, move /repo /moved`, '/moved/apps/store', 'store'],
    ['login /blog blog, move /blog /a, 0.5.0 /a test test, move /a /b', '/b', 'refuses: blog,test'],
    [`0.4.0 /repo store, login ${WEB} store`, '/blog', 'refuses: store'],
    [`0.4.0 /repo store, login ${WEB} store`, STORE, 'store'],
    ['login /blog blog, move /blog /new, login /clone test test', '/new', 'blog'],
    ['0.5.0 /blog blog, move /blog /new, login /clone test test', '/new', 'refuses: blog,test'],
    ['login /blog blog, move /blog /new, login /new test test', '/twin', 'test'],
    [
      'login /repo/apps/store prod, move /repo /moved, login /moved test, move /moved /last',
      '/last/apps/store',
      'refuses: prod,test',
    ],
    [
      '0.5.0 /repo/apps/store prod, login /repo test, move /repo /moved',
      '/moved/apps/store',
      'refuses: prod,test',
    ],
    [
      '0.5.0 /repo/apps/store prod, move /repo /moved, 0.5.0 /moved test',
      '/moved/apps/store',
      'refuses: prod,test',
    ],
    [
      '0.5.0 /repo/apps/store prod, 0.5.0 /repo/apps/web test, move /repo /moved',
      '/moved/apps/store',
      'refuses: prod,test',
    ],
    [
      'login /repo store, switch /repo/apps/web prod, login /blog blog',
      '/repo/apps/web',
      'store',
      { profile: 'prod' },
    ],
    [
      'login /blog blog, move /blog /new, login /clone blog, login /clone test test',
      '/new',
      'blog',
    ],
    ['0.5.0 /blog blog, move /blog /a, 0.5.0 /a test, move /a /b', '/clone', 'refuses: blog,test'],
    ['0.5.0 /blog old, move /blog /new, login /new blog, logout /new prod', '/new', 'refuses: old'],
    [
      '0.5.0 /blog old, move /blog /new, login /new blog, move /new /blog',
      '/blog',
      'refuses: blog,old',
    ],
    ['login /blog blog, 0.5.0 /shop shop, move /shop /a', '/twin', 'refuses: blog,shop'],
    [
      '0.5.0 /blog blog, 0.5.0 /home blog, 0.5.0 /shop shop, move /shop /a',
      '/twin',
      'refuses: blog,shop',
    ],
    [
      'login /repo/apps/store prod, move /repo/apps/store /repo/store, login /last test',
      '/repo/store',
      'prod',
    ],
    ['login /home a, switch /blog prod, login /clone test', '/blog', 'a', { profile: 'prod' }],
    ['login /blog blog, rename /blog news', '/blog', 'blog'],
    ['login /blog blog, login /clone test test', '/blog', 'blog'],
    ['login /blog blog, login /clone test test', '/copy', 'refuses: blog,test'],
    ['login /blog blog, login /blog test test, switch /clone prod', '/clone', 'blog'],
    ['login /blog blog, login /clone blog, logout /clone prod', '/clone', 'blog'],
    ['login /blog blog, login /home test test', '/twin', 'refuses: blog,test'],
    ['login /blog blog, login /home test test', '/twin', 'blog', PROD],
    ['login /home test test, login /blog blog', '/twin', 'refuses: blog,test'],
    ['login /blog blog, login /home test test, switch /twin prod', '/twin', 'blog'],
    ['login /blog blog, login /home test test, move /blog /moved', '/moved', 'blog'],
    ['login /blog blog', '/namesake', 'endpoints'],
    ['0.4.0 /shop shop, login /blog blog', '/customer', 'shop'],
  ],
  'a folder that only looks like the project': [
    ['login /blog blog', '/copy', 'refuses: blog'],
    ['login /blog blog blog-prod', '/copy', 'refuses: blog', { profile: 'blog-prod' }],
    [`login ${STORE} store`, '/repo/other/store', 'refuses: store'],
    [`login ${WIKI} wiki, delete ${WIKI}`, '/reused', 'refuses: wiki'],
    ['login /blog blog, delete /blog, move /namesake /blog', '/blog', 'refuses: blog'],
    ['login /blog blog, move /blog /new, move /shop /blog, login /blog shop', '/new', 'blog'],
    [
      'login /blog blog, move /blog /a, move /shop /blog, login /blog b b',
      '/blog',
      'refuses: blog',
      PROD,
    ],
  ],
  'a common login for the cluster of another folder': [
    ['login /home blog, login /blog blog', '/copy', 'blog'],
    ['login /blog blog, login /home blog', '/copy', 'blog'],
    ['0.4.0 /home blog, 0.5.0 /blog blog, move /blog /new', '/new', 'blog'],
    ['0.4.0 /home blog, 0.5.0 /blog blog, move /blog /new', '/shop', 'refuses: blog'],
    ['login /home blog, login /blog blog', '/namesake', 'refuses: blog'],
    ['login /site other, login /home other', WIKI, 'other'],
    ['login /site other, login /home other', '/shop', 'refuses: other'],
  ],
  'repositories with one history': [
    [`login ${STORE} store, login /blog blog`, '/worktree', 'store'],
    [`login ${STORE} store`, '/worktree/apps/web', 'store'],
    [`login ${STORE} store`, '/fork/apps/web', 'refuses: store'],
    [`login ${WEB} store`, '/fork/apps/web', 'refuses: store'],
    [`login ${STORE} store, login /blog blog`, '/fork', 'refuses: blog,store'],
    [`login ${STORE} store, move /repo /moved`, '/fork/apps/web', 'refuses: store'],
    [`login ${STORE} store, login /fork/apps/store fork`, '/fork/apps/web', 'fork'],
    [`login ${STORE} store, login /fork/apps/store fork`, '/repo', 'store'],
  ],
  'a later login of an earlier release': [
    ['login /blog blog, 0.4.0 /shop shop', '/blog', 'blog'],
    ['login /blog blog, 0.4.0 /shop shop', '/shop', 'shop'],
    ['login /blog blog, 0.4.0 /shop shop, 0.5.0 /shop shop', '/clone', 'refuses: blog,shop'],
    ['login /blog blog, 0.5.0 /blog test test', '/blog', 'test'],
    ['0.4.0 /shop shop, switch /shop prod, 0.4.0 /blog blog', '/shop', 'shop'],
    [
      'login /blog test test, login /blog blog, 0.4.0 /blog test test',
      '/blog',
      'refuses: blog,test',
    ],
  ],
  "a monorepo's root": [
    ['login /shop shop', '/repo', 'refuses: shop'],
    ['login /shop shop', '/repo/scripts', 'refuses: shop', PROD],
    ['login /shop shop', '/repo', 'shop', { ...PROD, endpoints: ['shop'] }],
    ['login /fork fork', '/repo', 'refuses: fork'],
    ['login /fork fork fork-store-prod', '/repo', 'fork', { profile: 'fork-store-prod' }],
    ['login /fork fork', '/repo', 'refuses: fork', PROD],
    ['login /repo store', '/worktree', 'store'],
    ['login /home other', '/repo', 'other'],
    [`login /repo store, dev ${STORE} local`, '/repo', 'refuses: dev,store'],
    [`login /home store, dev ${STORE} local`, WEB, 'refuses: dev,store'],
    [`login /repo store, dev ${STORE} local`, '/repo', 'store', REMOTE],
    ['login /repo store, dev /shop local', '/repo', 'store'],
  ],
  '--here': [
    ['here /shop shop', '/shop/mailer', 'shop'],
    ['here /shop shop, login /shop/mailer other', '/shop/mailer', 'other'],
    ['here /shop shop, here /shop test test', '/shop', 'test'],
    ['here /shop shop, here /shop test test', '/shop', 'shop', PROD],
    ['here /shop shop, login /shop test test', '/shop', 'test'],
    ['login /shop shop, here /shop test test, logout /shop test', '/shop', 'endpoints'],
    ['login /shop shop, here /shop test test', '/shop', 'shop', PROD],
    ['here /shop shop, 0.4.0 /home other', '/shop', 'shop'],
    ['here /shop shop', '/shop', 'endpoints', { endpoints: ['shop'] }],
    ['here /shop shop, here /blog blog', '/shop', 'blog', { ...PROD, endpoints: ['blog'] }],
    ['here /blog blog blog-prod', '/shop', 'refuses: blog', { profile: 'blog-prod' }],
    ['login /blog blog, here /blog blog', '/clone', 'refuses: blog'],
    ['login /home other, here /repo store', '/home', 'other'],
    ['login /home other, here /repo store', STORE, 'refuses: other,store'],
    ['login /home other, here /repo store', '/worktree', 'refuses: other,store'],
    ['login /repo store, login /blog blog, here /repo store', '/home', 'refuses: blog,store'],
  ],
  dev: [
    ['login /shop shop, dev /shop local', '/shop/src', 'local'],
    ['login /shop shop, dev /shop', '/shop', 'starting'],
    ['login /shop shop, dev /shop, dev /shop local', '/shop', 'local'],
    ['login /shop shop, dev /shop local', '/shop', 'shop', REMOTE],
    ['login /shop shop, dev /shop local', '/shop', 'shop', PROD],
    ['login /shop shop, dev /shop local', '/shop', 'local', { endpoints: ['local'] }],
    ['login /shop shop, dev /shop local', '/shop', 'endpoints', { endpoints: ['shop'] }],
    ['login /shop shop, dev /blog local', '/shop', 'shop'],
    ['login /shop shop, dev /blog local', '/shop', 'no dev', LOCAL],
    ['login /shop shop, dev /shop local', '/shop/mailer', 'local'],
    ['login /shop/mailer other, dev /shop local', '/shop/mailer', 'other'],
    ['login /shop/mailer other, dev /shop local', '/shop/mailer', 'local', LOCAL],
    ['login /shop shop, dev /shop local', '/home', 'refuses: dev,shop'],
    ['login /blog blog, dev /blog local', '/clone', 'refuses: dev,blog'],
    ['login /blog blog, dev /blog local', '/clone', 'blog', REMOTE],
    [`login ${STORE} store, dev ${STORE} local`, WEB, 'refuses: dev,store'],
    ['login /home other, dev /home local', '/home', 'local'],
    ['login /home other, dev /home local', '/home/src', 'refuses: dev,other'],
  ],
};

describe.each(Object.entries(CASES))('%s', (_, cases) => {
  it.each(cases.map((each) => [each]))('%j', ([steps, folder, target, flags]) => {
    const machine = new Machine(FOLDERS);
    for (const step of steps.split(', ').filter(Boolean)) machine.do(step);
    expect(textOf(machine.choose(folder, flags))).toBe(target);
  });
});

it("a limited login with --here ends the lending of its project's earlier one", () => {
  const machine = new Machine(FOLDERS);
  machine.do(`login ${STORE} store admin`, { user: 'admin' });
  machine.do(`here ${STORE} store job`, { user: 'job' });
  for (const folder of ['/repo', WEB]) expect(machine.choose(folder).kind).toBe('refusal');
});

const jwtOf = (username: string) => `head.${btoa(JSON.stringify({ username }))}.signature`;

it.each<[Partial<Profile>, Partial<Profile>, object]>([
  [{ read_only: true }, {}, { read_only: true }],
  [{}, { read_only: true }, { read_only: true }],
  [{ user: 'ann' }, { user: 'root' }, { user: 'ann' }],
  [{ user: 'root' }, { user: 'ann' }, { user: 'ann' }],
  [{ user: 'ann' }, { user: 'bob' }, { user: 'ann' }],
  [{ user: 'ann', password: 'old' }, { user: 'ann', password: 'new' }, { password: 'new' }],
  [{ token: 'first' }, { token: 'later' }, { token: 'first' }],
  [{ token: jwtOf('ann') }, { token: jwtOf('root') }, { token: jwtOf('ann') }],
])('a folder that may borrow %j and a later %j gets %j', (first, later, profile) => {
  const machine = new Machine(FOLDERS);
  machine.do('login /home store', first);
  machine.do(`login ${STORE} store`, later);
  for (const flags of [{}, PROD, { ...PROD, endpoints: ['store'] }]) {
    expect(machine.choose('/repo', flags)).toMatchObject({ login: { profile } });
  }
});

it.each<[Partial<Profile>, Partial<Profile>, object]>([
  [{ user: 'admin' }, { user: 'job' }, { user: 'job' }],
  [{ user: 'admin' }, { token: 'job' }, { token: 'job' }],
  [{ token: 'admin' }, { token: 'job' }, { token: 'job' }],
  [{ user: 'job' }, { user: 'root' }, { user: 'job' }],
  [{ read_only: true }, { user: 'job' }, { read_only: true }],
])("after the store's %j, a login of %j at the root gives %j", (first, later, profile) => {
  const machine = new Machine(FOLDERS);
  machine.do(`login ${STORE} store`, first);
  machine.do('login /repo store job', later);
  for (const folder of ['/repo', '/repo/scripts', WEB]) {
    expect(machine.choose(folder)).toMatchObject({ login: { profile } });
  }
});
