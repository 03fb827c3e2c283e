import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { runHere, scratchDirectory } from '../../../test/support/cli/run.ts';
import { Single } from '../../../test/support/state/single.ts';
import { Code, EtcdError } from '../../client/index.ts';
import { messageOf } from '../../shared/lib/error.ts';
import { readMembers } from '../admin/member_commands.ts';
import { snapshotBytes } from '../snapshot/snapshot_bytes.ts';
import type { Task } from '../task.ts';

const run = (line: string) => runHere(line.split(' '));

function snapshotFile(value: string): string {
  const single = new Single();
  single.put('k', value);
  const pieces = [...snapshotBytes({ chunks: () => single.snapshotChunks() })];
  const path = join(scratchDirectory(), 'backup.db');
  writeFileSync(path, Buffer.concat(pieces.map(({ bytes }) => bytes)));
  return path;
}

describe('snapshot restore', () => {
  const CLUSTER = '--initial-cluster a=http://a:2380,b=http://b:2380';

  async function recordOf(file: string, flags: string): Promise<Record<string, unknown>> {
    const dataDir = join(scratchDirectory(), 'data');
    const ran = await run(`snapshot restore ${file} --data-dir ${dataDir} ${flags}`.trim());
    expect(ran).toMatchObject({ code: 0, errors: '' });
    return JSON.parse(readFileSync(join(dataDir, 'restore.json'), 'utf8'));
  }

  it('gives founders the same id only if they begin with the same state', async () => {
    const [file, other] = [snapshotFile('1'), snapshotFile('2')];
    const { id, members } = await recordOf(file, `--name a ${CLUSTER}`);
    expect(members).toMatchObject([{ name: 'a' }, { name: 'b', url: 'http://b:2380' }]);
    const others = [
      await recordOf(file, `--name b ${CLUSTER}`),
      await recordOf(other, `--name b ${CLUSTER}`),
      await recordOf(file, `--name b ${CLUSTER} --bump-revision 5 --mark-compacted`),
    ];
    expect(others.map((record) => record['id'] === id)).toEqual([true, false, false]);
  });

  it('leaves the name and the URL to the first start if the flags have none', async () => {
    expect(await recordOf(snapshotFile('1'), '')).toMatchObject({ name: null, members: null });
  });

  it.each([
    [`--name c ${CLUSTER}`, 'couldn\'t find local name "c"'],
    [`--name a ${CLUSTER} --initial-advertise-peer-urls http://c:2380`, 'but missing from'],
    ['--bump-revision 5', '--mark-compacted is required'],
  ])('refuses %s, and writes nothing', async (flags, message) => {
    const dataDir = join(scratchDirectory(), 'data');
    const ran = await run(`snapshot restore ${snapshotFile('1')} --data-dir ${dataDir} ${flags}`);
    expect(ran.errors).toContain(message);
    expect([ran.code, existsSync(dataDir)]).toEqual([1, false]);
  });

  it('refuses a directory that has files', async () => {
    const file = snapshotFile('1');
    const ran = await run(`snapshot restore ${file} --data-dir ${join(file, '..')}`);
    expect([ran.errors, existsSync(file)]).toEqual([expect.stringContaining('not empty'), true]);
  });
});

describe('at a member without a quorum', () => {
  const noLeader = new EtcdError(Code.unavailable, 'etcdserver: no leader');

  it('snapshot save with a user ends, and names the other ways', async () => {
    const body = JSON.stringify({ code: noLeader.code, message: noLeader.message });
    const server = createServer((_, response) => response.writeHead(503).end(body));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close().closeAllConnections());
    const at = `--endpoints 127.0.0.1:${(server.address() as AddressInfo).port}`;
    const file = join(scratchDirectory(), 'backup.db');
    const ran = await run(`snapshot save ${file} ${at} --user root:secret --command-timeout 50ms`);
    expect([ran.code, ran.errors]).toEqual([1, expect.stringContaining('snapshot --data-dir')]);
  });

  it.each([
    [null, ['No quorum confirms this list', 'list']],
    ['s', ['list']],
    ['l', [noLeader.message]],
  ])('member list with the consistency %s gives %j', async (consistency, expected) => {
    const seen: string[] = [];
    const call = async (_: string, { linearizable }: { linearizable: boolean }) =>
      linearizable ? Promise.reject(noLeader) : 'list';
    const err = { line: (text: string) => seen.push(text.replace(/:.*/, '')) };
    const task = { text: () => consistency, etcd: async () => ({ call }), err };
    seen.push(await readMembers(task as unknown as Task).then(String, messageOf));
    expect(seen).toEqual(expected);
  });
});
