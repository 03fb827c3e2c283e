import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { pipeline, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Mirror } from '../../src/browse/mirror.ts';
import { EtcdKV } from '../../src/client/adapters/kv.ts';
import type { Etcd } from '../../src/client/index.ts';
import { limits } from '../../src/shared/config.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { runHere } from '../support/cli/run.ts';
import { builtModule } from '../support/testing/build.ts';

/** The command line against deployments with the default settings. */

const { createCluster } = await builtModule();

const WAIT = { timeout: 10_000, interval: 20 };

async function start() {
  const cluster = await createCluster({ members: 1 });
  const server = createServer(async (request, out) => {
    const init = { method: 'POST', body: await text(request) };
    const { status, body } = await cluster.binding.fetch(`http://etcd${request.url}`, init);
    // The stream of a watch breaks when the cluster closes.
    pipeline(Readable.from(body ?? []), out.writeHead(status), () => {});
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    server.close().closeAllConnections();
    return cluster.close();
  });
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const run = (line: string) => runHere([...line.split(' '), '--endpoints', url]);
  return { url, run, etcd: cluster.client() };
}

/** @returns a function that waits until the mirror has copied all changes so far */
function mirror(source: Etcd, from: string, target: Etcd, to: string, revision: number) {
  const ended = new AbortController();
  const plan = { source, target, prefix: utf8(from), targetPrefix: utf8(to), revision };
  const running = new Mirror({ ...plan, txnOpsMax: Infinity, onPause: () => {} }, ended.signal);
  const run = running.run().catch(() => {});
  onTestFinished(() => {
    ended.abort();
    return run;
  });
  return async () => {
    const { header } = await source.call('/v3/kv/range', { key: utf8(from) });
    await vi.waitFor(() => expect(running.revision).not.toBeLessThan(header?.revision ?? 0), WAIT);
  };
}

/** Mirrors `a/` to `b/` of another deployment. @param fill writes the keys of the first copy */
async function mirrored(fill?: (source: Etcd) => Promise<void>) {
  const [{ etcd: source }, { etcd: target }] = [await start(), await start()];
  await fill?.(source);
  return { source, target, copied: mirror(source, 'a/', target, 'b/', fill ? 0 : 2) };
}

it('make-mirror tells two deployments apart although they have the same cluster id', async () => {
  const [source, target] = [await start(), await start()];
  await source.etcd.put('a/1').value('v');
  await source.etcd.put('a/2').value('v');
  await source.etcd.maintenance.compact(3);
  // A mirror that has begun ends by itself at the compacted revision.
  const copy = (url: string) => source.run(`make-mirror --prefix a/ --rev 2 ${url}`);
  expect((await copy(target.url)).errors).toContain('compacted');
  expect(await copy(source.url)).toMatchObject({ code: 128 });
  for (const { etcd } of [source, target]) {
    expect((await etcd.call('/v3/lease/leases', {})).leases).toEqual([]);
  }
});

it('a mirror keeps a transaction with large values together', async () => {
  const { source, target, copied } = await mirrored();
  const puts = ['a/1', 'a/2'].map((key) => source.put(key).value('v'.repeat(300_000)));
  await source
    .txn()
    .then(...puts)
    .commit();
  await copied();
  const range = { key: utf8('b/'), rangeEnd: utf8('b0'), keysOnly: true };
  const { kvs } = await target.call('/v3/kv/range', range);
  expect(kvs.map(({ modRevision }) => modRevision)).toEqual([2, 2]);
});

it('a mirror keeps the metadata of a key whose value changes', async () => {
  const { source, target, copied } = await mirrored();
  for (const value of ['1', '2']) {
    await new EtcdKV(source.namespace('a/')).put('k', value, { metadata: 'm' });
    await copied();
  }
  const copy = await new EtcdKV(target.namespace('b/')).getWithMetadata('k');
  expect(copy).toMatchObject({ value: '2', metadata: 'm' });
});

it.each([
  ['1', 'keeps up'],
  ['1', 'lags'],
  ['2', 'lags'],
])('a plain put of %s ends the metadata at a mirror that %s', async (value, pace) => {
  const { source, target, copied } = await mirrored();
  const kv = new EtcdKV(source.namespace('a/'));
  // The mirror writes the revisions together that arrive while it writes a large value.
  if (pace === 'lags') await source.put('a/large').value('v'.repeat(1_000_000));
  await kv.put('k', '1', { metadata: 'm' });
  if (pace !== 'lags') await copied();
  await source.put('a/k').value(value);
  await copied();
  const copy = await new EtcdKV(target.namespace('b/')).getWithMetadata('k');
  expect(copy).toMatchObject({ value, metadata: null });
});

it('two mirrors in opposite directions come to rest', async () => {
  const { source, target, copied } = await mirrored();
  const returned = mirror(target, 'b/', source, 'a/', 2);
  const kv = new EtcdKV(source.namespace('a/'));
  for (const write of [() => kv.put('k', '1', { metadata: 'm' }), () => source.put('a/k', '1')]) {
    await write();
    await copied();
    await returned();
  }
  const { header } = await source.call('/v3/kv/range', { key: utf8('a/') });
  // The last revision has removed the metadata that the plain put has ended.
  expect(header?.revision).toBe(4);
});

it('import names the way out for a value that no put accepts', async () => {
  const { url } = await start();
  const input = JSON.stringify({ key: 'a/k', value: 'v'.repeat(limits.requestBytesMax) });
  const { errors } = await runHere(['import', '--endpoints', url], { input });
  expect(errors).toMatch(/too large.*ETCD_MAX_REQUEST_BYTES.*\n.*"a\/k"/);
});

it.each([
  ['--prefix a/', 'old'],
  ['--prefix a/', 'new'],
  ['a/k', 'new'],
])('restore %s gives a key its metadata again, which is now "%s"', async (keys, metadata) => {
  const { etcd, run } = await start();
  const kv = new EtcdKV(etcd.namespace('a/'));
  await kv.put('k', '1', { metadata: 'old' });
  await kv.put('k', '2', { metadata });
  expect(await run(`restore ${keys} --rev 2`)).toMatchObject({ code: 0 });
  expect(await kv.getWithMetadata('k')).toMatchObject({ value: '1', metadata: 'old' });
});

/** Up to revision 4. Another client replaces one value, which ends its metadata. */
async function putStaleMetadata(etcd: Etcd): Promise<void> {
  const kv = new EtcdKV(etcd.namespace('a/'));
  for (const name of ['kept', 'replaced']) await kv.put(name, '1', { metadata: 'm' });
  await etcd.put('a/replaced').value('2');
}

async function expectNoStaleMetadata(etcd: Etcd, namespace: string): Promise<void> {
  const { keys } = await new EtcdKV(etcd.namespace(namespace)).list();
  expect(keys).toEqual([{ name: 'kept', metadata: 'm' }, { name: 'replaced' }]);
}

it('the first copy of a mirror does not revive the metadata of a replaced value', async () => {
  const { target, copied } = await mirrored(putStaleMetadata);
  await copied();
  await expectNoStaleMetadata(target, 'b/');
});

it.each(['deleted', 'written'])('restore revives no metadata of a key since %s', async (change) => {
  const { etcd, run } = await start();
  await putStaleMetadata(etcd);
  if (change === 'deleted') await run('del --prefix a/');
  else await new EtcdKV(etcd.namespace('a/')).put('replaced', '3', { metadata: 'new' });
  expect(await run('restore --prefix a/ --rev 4')).toMatchObject({ code: 0 });
  await expectNoStaleMetadata(etcd, 'a/');
});

it('edit accepts keys that cannot be the name of a file', async () => {
  const { etcd, url } = await start();
  for (const key of ['a/..', 'a/.', 'k'.repeat(300)]) {
    const environment = { EDITOR: 'printf new >' };
    expect(await runHere(['edit', key, '--endpoints', url], { environment })).toMatchObject({
      code: 0,
    });
    expect(await etcd.get(key).string()).toBe('new');
  }
});

it('edit warns before it saves a record with indexes, and asks at a terminal', async () => {
  const { etcd, url } = await start();
  await etcd.put('users/by-email/=ann !', 'u1');
  const edit = async (key: string, text: string, options = {}, ...flags: string[]) => {
    const environment = { EDITOR: `printf ${text} >` };
    const { errors } = await runHere(['edit', key, '--endpoints', url, ...flags], {
      environment,
      ...options,
    });
    return [await etcd.get(key), errors];
  };
  const warned = (then: string) =>
    expect.stringMatching(new RegExp(`\\(email\\).*#repair-indexes-with-reindex.*${then}`, 's'));
  const [no, yes] = ['n\n', 'y\n'].map((input) => ({ isTTY: true, input }));
  expect(await edit('users/id/u1', 'a')).toEqual(['a', warned('saved at')]);
  expect(await edit('users/id/u1', 'b', no)).toEqual(['a', warned('the edited value is in')]);
  expect(await edit('users/id/u1', 'c', yes)).toEqual(['c', warned('saved at')]);
  expect(await edit('users/id/u1', 'd', no, '--yes')).toEqual(['d', warned('saved at')]);
  expect(await edit('notes/id/n1', 'e', no)).toEqual(['e', expect.not.stringContaining('index')]);
});

it('auth enable gives the user root its role, as etcdctl does', async () => {
  const { run } = await start();
  expect((await run('auth enable')).code).not.toBe(0);
  await run('user add root:secret');
  expect(await run('auth enable')).toMatchObject({ code: 0, output: 'Authentication Enabled\n' });
});
