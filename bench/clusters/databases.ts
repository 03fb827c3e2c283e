import { copyFileSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { DATABASES } from '../../src/node/supervisor/data_directory.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { Client } from '../scale/http.ts';
import type { Row } from '../table.ts';
import type { ClustersBench } from './environment.ts';
import { clusterPath, OPERATOR, writeFirst } from './named_cluster.ts';
import { untilAsleep } from './sleep.ts';

/** The bytes of all files of all databases of a member's process. */
export function databaseBytes(dataDir: string, member: string): number {
  const directory = directoryOf(dataDir, member);
  const sizes = readdirSync(directory).map((file) => statSync(join(directory, file)).size);
  return sizes.reduce((sum, size) => sum + size, 0);
}

/** Counts the rows and pages of an empty cluster, and of one with a key, while they sleep. */
export async function measureDatabases(bench: ClustersBench): Promise<Row[]> {
  const { member, system, signal } = bench;
  const directory = directoryOf(system.dataDir, member.name);
  const client = new Client(member.url, 1, OPERATOR);
  const createEmpty = async (): Promise<void> => {
    const init = { method: 'PUT', headers: OPERATOR, body: '{}' };
    must((await fetch(member.url + clusterPath('empty'), init)).ok || null, 'it is created');
  };
  const files = {
    empty: await createdBy(directory, createEmpty),
    'one key': await createdBy(directory, () => writeFirst(client, 'one-key')),
  };
  client.close();
  await untilAsleep(member.pid, signal);
  const rows = Object.entries(files).map(([what, file]) => {
    const { tables, rows, pages, bytes } = countOf(join(directory, file));
    return [what, ...[tables, rows, pages, bytes].map(String)];
  });
  return [['cluster', 'tables', 'rows', 'pages', 'bytes'], ...rows];
}

function directoryOf(dataDir: string, member: string): string {
  return join(dataDir, member, DATABASES);
}

/** The database that did not exist before the call. */
async function createdBy(directory: string, call: () => Promise<void>): Promise<string> {
  const list = () => readdirSync(directory).filter((file) => file.endsWith('.sqlite'));
  const before = new Set(list());
  await call();
  return must(
    list().find((file) => !before.has(file)),
    'the cluster has a database',
  );
}

/** Reads a copy, so that the member's own file gets no lock. */
function countOf(file: string) {
  const directory = mkdtempSync(join(tmpdir(), 'edgetcd-bench-'));
  try {
    const copy = join(directory, 'copy.sqlite');
    copyFileSync(file, copy);
    const database = new DatabaseSync(copy);
    const number = (query: string): number =>
      Number(Object.values(must(database.prepare(query).get(), 'a row'))[0]);
    const tables = database.prepare("SELECT name FROM sqlite_master WHERE type = 'table'").all();
    const counts = tables.map(({ name }) => number(`SELECT count(*) FROM "${name}"`));
    const pages = number('PRAGMA page_count');
    database.close();
    const rows = counts.reduce((sum, count) => sum + count, 0);
    return { tables: tables.length, rows, pages, bytes: statSync(file).size };
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
