import { expect, it } from 'vitest';
import { limits } from '../../shared/config.ts';
import { Database } from '../../testing/sql/database.ts';
import { hasSmallDatabase } from './database_probe.ts';
import { Sql } from './sql.ts';

/** A database with so many bytes of other rows, which takes no rows beyond its limit. */
function platform(bytes: number, bytesMax: number) {
  const database = new Database();
  const sizes = { peak: 0, now: () => bytes + database.databaseSize };
  const sql = new Sql({
    exec(query, ...bindings) {
      if (query.includes('INTO log_') && sizes.now() > bytesMax) throw new Error('SQLITE_FULL');
      sizes.peak = Math.max(sizes.peak, sizes.now());
      return database.exec(query, ...bindings);
    },
    get databaseSize() {
      return sizes.now();
    },
  });
  return { sizes, start: (sync = async () => {}) => hasSmallDatabase(sql, sync) };
}

const NEARLY = limits.probeToBytes - 20_000_000;

it('writes nothing into a database that is far from the limit', async () => {
  const { sizes, start } = platform(limits.probeFromBytes - 100_000, 1e9);
  expect(await start()).toBe(false);
  expect(sizes.peak).toBeLessThan(limits.probeFromBytes);
});

it('finds the limit after two failed starts, and frees the space again', async () => {
  const { sizes, start } = platform(990_000_000, 1e9);
  for (let i = 0; i < 2; i++) await expect(start()).rejects.toThrow('SQLITE_FULL');
  expect([await start(), await start()]).toEqual([true, true]);
  expect(sizes.now()).toBeLessThan(990_100_000);
});

it('probes a larger database only once, and takes no reset for a limit', async () => {
  const { sizes, start } = platform(NEARLY, 1e10);
  await expect(start(() => Promise.reject(new Error('reset')))).rejects.toThrow('reset');
  expect(await start()).toBe(false);
  expect(sizes.peak).toBeGreaterThan(2 ** 30);
  sizes.peak = 0;
  expect(await start()).toBe(false);
  expect(sizes.peak).toBeLessThan(NEARLY + 100_000);
});
