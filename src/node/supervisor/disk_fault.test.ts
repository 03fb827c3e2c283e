import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, test } from 'vitest';
import { scratchDirectory } from '../../../test/support/cli/run.ts';
import { diskFaultIn, findDiskFault } from './disk_fault.ts';
import { freePort, HOST } from './ports.ts';
import { serveUnavailable } from './unavailable_server.ts';

const directory = mkdtempSync(join(tmpdir(), 'edgetcd-disk-'));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

describe('the directory of a member', () => {
  it('has no fault if it is writable and has free space', () => {
    const member = join(directory, 'm1');
    expect(findDiskFault(member)).toBeNull();
    expect(readdirSync(join(member, 'edgetcd-EtcdMember'))).toEqual([]);
    const { reason = '', isFinal } = findDiskFault(member, Number.MAX_SAFE_INTEGER) ?? {};
    expect([reason, isFinal]).toEqual([expect.stringMatching(/m1 is full: the member/), false]);
  });

  it('has a fault if it is not writable', () => {
    const file = join(directory, 'file');
    writeFileSync(file, '');
    expect(findDiskFault(file)?.reason).toMatch(
      /file cannot be written \(E\w+\): the member starts/,
    );
    mkdirSync(join(directory, 'm2'));
  });
});

const WORKERD = 'workerd/jsg/util.c++:405: error: e = workerd/util/sqlite.c++:842: failed: SQLite';

test.each([
  ['stopping: StorageError: store: Error: database or disk is full: SQLITE_FULL', 'is full', false],
  ['database disk image is malformed: SQLITE_CORRUPT', 'is damaged', true],
  [`${WORKERD} failed; dbErrorMessage = file is not a database: SQLITE_NOTADB`, 'is damaged', true],
  ['attempt to write a readonly database: SQLITE_READONLY', 'fails', false],
])('the line "%s" reports a disk fault', (line, words, isFinal) => {
  const fault = diskFaultIn(line, '/d');
  expect([fault?.cause, fault?.isFinal]).toEqual([expect.stringContaining(words), isFinal]);
});

test.each([
  'database is locked: SQLITE_BUSY',
  '{"msg":"request","path":"/v3/x: SQLITE_CORRUPT',
  'm1 | a key: SQLITE_CORRUPT',
])('the line "%s" reports no disk fault', (line) => {
  expect(diskFaultIn(line, scratchDirectory())).toBeNull();
});

test('the server of an unavailable member responds 503 with the reason, and frees its port', async () => {
  const listener = { host: HOST, port: await freePort() };
  const url = `http://${listener.host}:${listener.port}`;
  const standIn = await serveUnavailable([listener], 'the disk is full', 'starting');
  const health = await fetch(`${url}/health`);
  expect(health.status).toBe(503);
  expect(health.headers.get('x-etcd-member-state')).toBe('starting');
  expect(await health.json()).toEqual({ health: 'false', reason: 'the disk is full' });
  const call = await fetch(`${url}/v3/kv/range`, { method: 'POST', body: '{}' });
  expect(call.status).toBe(503);
  expect(await call.json()).toMatchObject({ code: 14, message: 'etcdserver: the disk is full' });
  standIn.close();
  (await serveUnavailable([listener], 'again', 'failed')).close();
});
