import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { type ClusterRecord, checkRecord, DataDirectory } from './data_directory.ts';

const record: ClusterRecord = { version: 1, name: 'a', size: 3, ports: [2379, 22379, 32379] };

describe('DataDirectory', () => {
  let parent = '';
  let directory = new DataDirectory('');

  beforeEach(() => {
    parent = mkdtempSync(join(tmpdir(), 'edgetcd-directory-'));
    directory = new DataDirectory(join(parent, 'some', 'where'));
    directory.create();
  });
  afterEach(() => rmSync(parent, { recursive: true, force: true }));

  const modeOf = (path: string) => statSync(path).mode & 0o777;

  test('is free for a restore at the root of a volume, whose own files stay', () => {
    const found = join(directory.path, 'lost+found');
    mkdirSync(found);
    expect(directory.isFree()).toBe(true);
    directory.beginRestore('restore');
    expect(existsSync(found)).toBe(true);
  });

  test('is free for a restore with only the hidden sockets of a killed member', () => {
    mkdirSync(join(directory.path, '.sockets'));
    expect(directory.isFree()).toBe(true);
  });

  test('is accessible only to its owner', () => {
    expect(modeOf(directory.path)).toBe(0o700);
  });

  test('cannot be created in place of a file', () => {
    const file = join(parent, 'file');
    writeFileSync(file, '');
    expect(() => new DataDirectory(join(file, 'x')).create()).toThrow('cannot create');
  });

  test('rejects a data directory of etcd, unless it already has a record', () => {
    const path = join(parent, 'etcd');
    mkdirSync(join(path, 'member', 'snap'), { recursive: true });
    const etcds = new DataDirectory(path);
    const command = `npm run restore -- --snapshot ${path}/member/snap/db --skip-hash-check`;
    expect(() => etcds.create()).toThrow(command);
    etcds.writeRecord(record);
    expect(() => etcds.create()).not.toThrow();
  });

  test('rejects an interrupted restore until the restore is repeated', () => {
    expect(directory.announceRestore('first command')).toBe(true);
    expect(directory.announceRestore('second command')).toBe(false);
    expect(() => directory.checkComplete()).toThrow(
      /was interrupted.* Repeat it:\nfirst command$/s,
    );
    const database = join(directory.memberPath('m1'), 'edgetcd-EtcdMember');
    mkdirSync(database, { recursive: true });
    expect(directory.isFree()).toBe(true);
    directory.beginRestore('third command');
    expect(existsSync(database)).toBe(false);
    expect(() => directory.checkComplete()).toThrow('third command');
    directory.writeRecord(record);
    expect(() => directory.checkComplete()).toThrow('third command');
    directory.endRestore();
    directory.checkComplete();
    expect(directory.isFree()).toBe(false);
  });

  test('rejects databases without a record', () => {
    mkdirSync(directory.memberPath('m1'));
    directory.checkComplete();
    mkdirSync(join(directory.memberPath('m1'), 'edgetcd-EtcdMember'));
    expect(() => directory.checkComplete()).toThrow(/a database of m1, but no cluster.json/);
    directory.writeRecord(record);
    directory.checkComplete();
  });

  test('stores the record of the first start', () => {
    expect(directory.readRecord()).toBeNull();
    directory.writeRecord(record);
    expect(directory.readRecord()).toEqual(record);
  });

  test.each([
    '',
    '{',
    '{"version":2,"name":"a","size":3,"ports":[1,2,3]}',
    '{"version":1,"name":"a","size":3,"ports":[1]}',
  ])('rejects the record %j', (text) => {
    writeFileSync(join(directory.path, 'cluster.json'), text);
    expect(() => directory.readRecord()).toThrow('is damaged or was written by another version');
  });

  test('creates the secret once, readable only by the owner', () => {
    const secret = directory.peerSecret();
    expect(secret).toMatch(/^[0-9a-f]{64}$/);
    expect(directory.peerSecret()).toBe(secret);
    expect(modeOf(join(directory.path, 'peer.secret'))).toBe(0o600);
  });

  test('a pid file contains only the number', () => {
    directory.writePid('m1', 12);
    directory.writePid('m1', 345);
    expect(readFileSync(join(directory.path, 'm1.pid'), 'utf8')).toBe('345\n');
    directory.removePid('m1');
    directory.removePid('m1');
    expect(() => statSync(join(directory.path, 'm1.pid'))).toThrow();
  });
});

test('rejects a start with another size or name', () => {
  checkRecord(record, { name: 'a', size: 3 }, 'dir');
  expect(() => checkRecord(record, { name: 'a', size: 5 }, 'dir')).toThrow('size 3, not 5');
  expect(() => checkRecord(record, { name: 'b', size: 3 }, 'dir')).toThrow('name a, not b');
});
