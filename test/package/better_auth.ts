import { buildSync } from 'esbuild';
import { parse } from 'smol-toml';
import { expect } from 'vitest';
import { blocksOf, read } from '../manual/markdown.ts';
import { launchMiniflare } from '../support/miniflare.ts';

const page = read('docs/guide/better-auth.md');

/** The version that the page names. */
export const BETTER_AUTH = `better-auth@${/Better Auth (\d+\.\d+\.\d+)/.exec(page)?.[1]}`;

/** The page's Worker, with routes that migrate, extend a session and list the keys. */
function source(): string {
  const [worker, migration] = blocksOf(page).filter(({ language }) => language === 'ts');
  const routes = `
    if (pathname === '/migrate') { ${migration?.code}; return new Response(); }
    if (pathname === '/extend') {
      // The user signs out between the library's read of the session and its write.
      const { internalAdapter, options: { secondaryStorage: storage } } = await auth.$context;
      const [{ token, signsOut }, { set }] = [await request.json(), storage];
      storage.set = async (...args) => {
        if (signsOut && args[0] === token) await auth.api.signOut({ headers: request.headers });
        return set(...args);
      };
      await internalAdapter.updateSession(token, { userAgent: 'extended' });
      return new Response(await storage.get(token));
    }
    if (pathname === '/keys') {
      const etcd = new Etcd({ binding: gateway.binding(env, { role: 'root' }) });
      return Response.json(await etcd.getAll().withDeadlines().kvs());
    }`;
  return worker?.code.replace(/const auth = authOf.*/, (line) => line + routes) ?? '';
}

type Reply = { status: number; text: string; cookie: string };

async function checkExtension(
  send: (path: string, cookie: string, body?: object) => Promise<Reply>,
  { cookie, text }: Reply,
): Promise<void> {
  const { token } = JSON.parse(text);
  expect((await send('/extend', cookie, { token })).text).toContain('extended');
  await send('/extend', cookie, { token, signsOut: true });
  expect(await send('/', cookie)).toMatchObject({ status: 401 });
}

/**
 * Runs docs/guide/better-auth.md in workerd, with the settings of a new project.
 * @param project has edgetcd and Better Auth installed
 */
export async function checkBetterAuth(project: string): Promise<void> {
  const starter = parse(read('examples/starter/wrangler.toml'));
  const [script] = buildSync({
    stdin: { contents: source(), loader: 'ts', resolveDir: project },
    bundle: true,
    format: 'esm',
    conditions: ['workerd', 'worker', 'browser'],
    external: ['cloudflare:*', 'node:*'],
    supported: { 'dynamic-import': false },
    write: false,
  }).outputFiles;
  const secrets = { BETTER_AUTH_SECRET: crypto.randomUUID(), ETCD_ROOT_PASSWORD: 'secret' };
  const miniflare = launchMiniflare({
    modules: true,
    script: script?.text ?? '',
    compatibilityDate: starter['compatibility_date'] as string,
    compatibilityFlags: starter['compatibility_flags'] as string[],
    bindings: { ...(starter['vars'] as object), ...secrets, ETCD_LOG_LEVEL: 'error' },
    durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true } },
    d1Databases: ['DB'],
  });
  const send = async (path: string, cookie = '', body?: object, address = '192.0.2.1') => {
    const origin = 'http://app';
    const headers = { origin, cookie, 'content-type': 'application/json' };
    const response = await miniflare.dispatchFetch(origin + path, {
      headers: { ...headers, 'cf-connecting-ip': address },
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    });
    const [given = ''] = response.headers.get('set-cookie')?.split(';') ?? [];
    return { status: response.status, text: await response.text(), cookie: given };
  };
  const race = async (count: number, request: () => Promise<{ status: number }>) =>
    (await Promise.all(Array.from({ length: count }, request))).map(({ status }) => status).sort();
  try {
    expect(await send('/migrate')).toMatchObject({ status: 200 });
    const ann = { name: 'Ann', email: 'ann@example.com', password: 'a long password' };
    const first = await send('/api/auth/sign-up/email', '', ann);
    expect(await send('/', first.cookie)).toMatchObject({ text: 'hello Ann' });
    expect(await send('/')).toMatchObject({ status: 401 });

    const second = await send('/api/auth/sign-in/email', '', ann);
    expect(await send('/', second.cookie)).toMatchObject({ text: 'hello Ann' });
    await send('/api/auth/revoke-session', first.cookie, { token: JSON.parse(second.text).token });
    expect(await send('/', second.cookie)).toMatchObject({ status: 401 });

    await checkExtension(send, await send('/api/auth/sign-in/email', '', ann));

    const token = JSON.parse((await send('/api/auth/one-time-token/generate', first.cookie)).text);
    const redeem = () => send('/api/auth/one-time-token/verify', '', token);
    expect(await race(20, redeem)).toEqual([200, ...Array(19).fill(400)]);

    // Better Auth allows three sign-ins in ten seconds. These are invalid, and so take no hashing.
    const guess = () => send('/api/auth/sign-in/email', '', { email: 'eve' }, '192.0.2.2');
    expect(await race(10, guess)).toEqual([400, 400, 400, ...Array(7).fill(429)]);

    const keys: { key: string; expiresAt?: number }[] = JSON.parse((await send('/keys')).text);
    expect(keys.map(({ key }) => key)).toContain(`auth/${JSON.parse(first.text).token}`);
    expect(keys.filter(({ key, expiresAt }) => !key.startsWith('auth/') || !expiresAt)).toEqual([]);

    const database = await miniflare.getD1Database('DB');
    const tables = await database
      .prepare("SELECT name FROM sqlite_master WHERE type = 'table'")
      .raw();
    const names = tables.flat().filter((name) => !String(name).startsWith('_'));
    expect(names.sort()).toEqual(['account', 'user']);

    await send('/api/auth/revoke-sessions', first.cookie, {});
    expect(await send('/', first.cookie)).toMatchObject({ status: 401 });
  } finally {
    await miniflare.dispose();
  }
}
