import { describe, expect, it } from 'vitest';
import type { Entry } from '../../src/server/raft/message.ts';
import type { LogTable } from '../../src/server/storage/log_table.ts';
import { blobOf } from '../../src/server/storage/sql.ts';
import { limits } from '../../src/shared/config.ts';
import { InvariantError, must } from '../../src/shared/lib/assert.ts';
import { equalBytes } from '../../src/shared/lib/bytes.ts';
import { inScratch, type Scratch } from './scratch.ts';

/** The entries [first, last] of a term, with data that identifies them. */
function run(first: number, last: number, term: number, bytes = 8): Entry[] {
  return Array.from({ length: last - first + 1 }, (_, i) => {
    const data = new Uint8Array(bytes).fill((first + i) % 251);
    return { index: first + i, term, kind: 0, data };
  });
}

/** "index/term" of each entry in [low, high). */
function read(log: LogTable, low: number, high: number, bytesMax = Infinity): string[] {
  return log.entries(low, high, bytesMax).map(({ index, term }) => `${index}/${term}`);
}

function rowCount({ sql }: Scratch): number {
  return Number(sql.row('SELECT count(*) FROM log_1')?.[0]);
}

describe('the SQLite log', () => {
  it('is initially empty and returns appended entries, also in a new instance', () =>
    inScratch('log-append', (scratch) => {
      const log = scratch.log();
      expect([log.lastIndex, log.commit]).toEqual([0, 0]);
      const entries = [...run(1, 3, 1), ...run(4, 5, 2)];
      log.append(entries, 0);
      log.append(run(6, 6, 2), 5);
      for (const each of [log, scratch.log()]) {
        expect([each.lastIndex, each.commit]).toEqual([6, 5]);
        expect(each.entries(1, 6, Infinity)).toEqual(entries);
        expect([1, 3, 4, 6].map((index) => each.term(index))).toEqual([1, 1, 2, 2]);
      }
    }));

  it('writes one row for a batch of any size', () =>
    inScratch('log-cost', (scratch) => {
      const log = scratch.log();
      log.append(run(1, 1, 1), 0);
      for (const count of [1, 2, 64, 512]) {
        const first = log.lastIndex + 1;
        const entries = run(first, first + count - 1, 1);
        expect(scratch.rowsWritten(() => log.append(entries, first))).toBe(1);
      }
      expect(rowCount(scratch)).toBe(5);
    }));

  it('splits a batch that does not fit in one row', () =>
    inScratch('log-large', (scratch) => {
      const log = scratch.log();
      const entries = run(1, 5, 1, 700_000);
      log.append(entries, 0);
      expect(rowCount(scratch)).toBe(3);
      // Not toEqual, because printing a difference of megabytes would take minutes.
      const same = scratch
        .log()
        .entries(1, 6, Infinity)
        .every(({ data }, at) => equalBytes(data, must(entries[at], 'entry').data));
      expect(same).toBe(true);
      log.append(run(4, 6, 2, 700_000), 3);
      expect(read(scratch.log(), 1, 7)).toEqual(['1/1', '2/1', '3/1', '4/2', '5/2', '6/2']);
    }));

  it('stores an entry of the largest request', () =>
    inScratch('log-largest', (scratch) => {
      const bytes = limits.requestBytesMax + limits.entryOverheadBytes;
      scratch.log().append(run(1, 2, 1, bytes), 0);
      expect(scratch.log().entries(2, 3, 1)[0]?.data.length).toBe(bytes);
    }));

  it('keeps empty entries and entry types', () =>
    inScratch('log-kinds', (scratch) => {
      const entries: Entry[] = [
        { index: 1, term: 1, kind: 0, data: new Uint8Array(0) },
        { index: 2, term: 2 ** 40, kind: 1, data: Uint8Array.of(9) },
      ];
      scratch.log().append(entries, 0);
      expect(scratch.log().entries(1, 3, Infinity)).toEqual(entries);
    }));

  it('reads at least one entry, and otherwise respects the byte limit', () =>
    inScratch('log-page', (scratch) => {
      const log = scratch.log();
      log.append(run(1, 4, 1, 100), 0);
      log.append(run(5, 8, 1, 100), 0);
      expect(read(log, 2, 9, 0)).toEqual(['2/1']);
      expect(read(log, 2, 9, 299)).toEqual(['2/1', '3/1']);
      expect(read(log, 2, 9, 300)).toEqual(['2/1', '3/1', '4/1']);
      expect(read(log, 3, 7, 10_000)).toEqual(['3/1', '4/1', '5/1', '6/1']);
      expect(read(log, 3, 3, 10_000)).toEqual([]);
    }));

  it('rejects gaps and unknown indexes', () =>
    inScratch('log-gap', (scratch) => {
      const log = scratch.log(10);
      expect(log.lastIndex).toBe(10);
      expect(() => log.append(run(12, 12, 1), 0)).toThrow(InvariantError);
      expect(() => log.append([], 0)).toThrow(InvariantError);
      log.append(run(11, 12, 1), 0);
      expect(() => log.term(10)).toThrow(InvariantError);
      expect(() => log.term(13)).toThrow(InvariantError);
      expect(() => log.entries(12, 14, Infinity)).toThrow(InvariantError);
    }));
});

describe('replacing a suffix', () => {
  it.each([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])('works from index %d', (from) =>
    inScratch(`log-tail-${from}`, (scratch) => {
      const log = scratch.log();
      log.append(run(1, 3, 1), 0);
      log.append(run(4, 4, 1), 0);
      log.append(run(5, 9, 1), 3);
      // Reads the terms first, to verify that the replacement clears the cache.
      for (let index = 1; index <= 9; index++) log.term(index);
      log.append(run(from, from + 1, 2), 3);
      const kept = run(1, from - 1, 1).map(({ index }) => `${index}/1`);
      for (const each of [log, scratch.log()]) {
        expect(each.lastIndex).toBe(from + 1);
        expect(read(each, 1, from + 2)).toEqual([...kept, `${from}/2`, `${from + 1}/2`]);
        expect(() => each.term(from + 2)).toThrow(InvariantError);
      }
    }),
  );
});

/** Fills complete segments with batches of one entry, and starts the next. */
function fillSegments(log: LogTable, segments: number): number {
  const last = segments * limits.logSegmentRows + 10;
  for (let index = log.lastIndex + 1; index <= last; index++) log.append(run(index, index, 1), 0);
  return last;
}

describe('log segments', () => {
  it('are tables with a limited number of rows, which can be dropped at no cost', () =>
    inScratch('log-segments', (scratch) => {
      const { logSegmentRows } = limits;
      const log = scratch.log();
      const last = fillSegments(log, 2);
      expect(scratch.tables('log_')).toEqual(['log_1', 'log_2', 'log_3']);
      log.compact(logSegmentRows - 1);
      expect(scratch.tables('log_')).toHaveLength(3);
      // One row: the list of segments. Dropping a table with thousands of rows costs nothing.
      const dropped = scratch.rowsWritten(() => log.compact(logSegmentRows));
      expect(dropped).toBeLessThanOrEqual(2);
      expect(scratch.tables('log_')).toEqual(['log_2', 'log_3']);
      const again = scratch.log(logSegmentRows);
      expect(again.term(logSegmentRows + 1)).toBe(1);
      expect(() => again.term(logSegmentRows)).toThrow(InvariantError);
      log.compact(last);
      expect(scratch.tables('log_')).toEqual(['log_3']);
      expect(scratch.log(last).lastIndex).toBe(last);
    }));

  it('after a replaced suffix are dropped', () =>
    inScratch('log-across', (scratch) => {
      const { logSegmentRows } = limits;
      const log = scratch.log();
      fillSegments(log, 2);
      const from = logSegmentRows - 5;
      log.append(run(from, from + 20, 2), 0);
      expect(scratch.tables('log_')).toHaveLength(1);
      for (const each of [log, scratch.log()]) {
        expect(each.lastIndex).toBe(from + 20);
        expect([from - 1, from, from + 20].map((index) => each.term(index))).toEqual([1, 2, 2]);
        expect(() => each.term(from + 21)).toThrow(InvariantError);
      }
      // The tables of the dropped segments are reused, and are empty.
      fillSegments(log, 2);
      expect(scratch.log().term(2 * logSegmentRows)).toBe(1);
    }));

  it('are all dropped for a snapshot, after which the log continues', () =>
    inScratch('log-reset', (scratch) => {
      const log = scratch.log();
      log.append(run(1, 9, 1), 4);
      log.term(9);
      log.reset(100);
      expect(scratch.tables('log_')).toEqual([]);
      expect([log.lastIndex, log.commit]).toEqual([100, 0]);
      expect(() => log.term(9)).toThrow(InvariantError);
      expect(scratch.log(100).lastIndex).toBe(100);
      log.append(run(101, 102, 3), 100);
      expect(read(scratch.log(100), 101, 103)).toEqual(['101/3', '102/3']);
    }));
});

describe('the size of the log', () => {
  it.each([8, 300, 1_400, 2_100, 4_040, 4_200, 8_300, 50_000, 700_000])(
    'is what SQLite needs for entries of %i bytes',
    (bytes) =>
      inScratch(`log-size-${bytes}`, (scratch) => {
        const log = scratch.log();
        const before = scratch.sql.databaseBytes;
        for (let index = 1; index <= Math.min(1_000, 4e6 / bytes); index++) {
          log.append(run(index, index, 1, bytes), 0);
        }
        const expectExact = ({ bytes: counted }: LogTable) =>
          expect(Math.abs(scratch.sql.databaseBytes - before - counted)).toBeLessThan(3 * 4_096);
        expectExact(log);
        expectExact(scratch.log());
        log.append(run(3, 3, 2, bytes), 0);
        expectExact(log);
        expectExact(scratch.log());
      }),
  );

  it('costs a new instance few rows once it is saved, also in a list of an earlier release', () =>
    inScratch('log-size-saved', (scratch) => {
      const log = scratch.log();
      for (let index = 1; index <= 500; index++) log.append(run(index, index, 1), 0);
      scratch.meta.set('logSegments', '[[1,1,999999]]');
      scratch.log().saveSize();
      const later = scratch.log();
      later.append(run(501, 501, 1), 0);
      expect(scratch.rowsWritten(() => later.saveSize())).toBe(0);
      const before = scratch.sql.counters.rowsRead;
      expect(scratch.log().bytes).toBe(later.bytes);
      expect(scratch.sql.counters.rowsRead - before).toBeLessThan(10);
      expect(later.bytes - log.bytes).toBeLessThan(5_000);
    }));

  it('tells a new instance which segments exceed a budget', () =>
    inScratch('log-overflow', (scratch) => {
      const written = scratch.log(0, 150_000);
      for (let index = 1; index <= 9; index++) written.append(run(index, index, 1, 100_000), 0);
      const log = scratch.log(0, 150_000);
      expect([1e6, 600_000, 0].map((bytesMax) => log.overflow(bytesMax, 9))).toEqual([0, 4, 8]);
      expect([1, 2, 5].map((upTo) => log.overflow(0, upTo))).toEqual([0, 2, 4]);
    }));
});

describe('a damaged row', () => {
  it('is never used, regardless of the damaged byte', () =>
    inScratch('log-damage', (scratch) => {
      scratch.log().append(run(1, 3, 1), 0);
      scratch.log().append(run(4, 4, 1), 2);
      const { sql } = scratch;
      const whole = blobOf(must(sql.row('SELECT body FROM log_1 WHERE first = 1'), 'row')[0]);
      const write = (body: Uint8Array) =>
        sql.run('UPDATE log_1 SET body = ? WHERE first = 1', body);
      for (let at = 0; at < whole.length; at++) {
        write(whole.map((byte, i) => (i === at ? byte ^ 0x10 : byte)));
        const log = scratch.log();
        expect(() => log.term(2), `byte ${at}`).toThrow(InvariantError);
        expect(() => log.entries(1, 4, Infinity), `byte ${at}`).toThrow(InvariantError);
        expect(log.term(4)).toBe(1);
        write(whole.subarray(0, at));
        expect(() => scratch.log().term(1), `cut at ${at}`).toThrow(InvariantError);
      }
      write(whole);
      expect(scratch.log().term(1)).toBe(1);
    }));

  it('at the end prevents the log from being opened', () =>
    inScratch('log-damage-last', (scratch) => {
      scratch.log().append(run(1, 2, 1), 0);
      scratch.sql.run("UPDATE log_1 SET body = x'0102030405060708'");
      expect(() => scratch.log()).toThrow('log row 1 is damaged');
    }));

  it('is detected if it moved to another index', () =>
    inScratch('log-moved', (scratch) => {
      scratch.log().append(run(1, 2, 1), 0);
      scratch.log().append(run(3, 4, 1), 0);
      scratch.sql.run('UPDATE log_1 SET first = 2 WHERE first = 1');
      expect(() => scratch.log().term(2)).toThrow(InvariantError);
    }));

  it('is detected if it is missing', () =>
    inScratch('log-missing', (scratch) => {
      for (let index = 1; index <= 3; index++) scratch.log().append(run(index, index, 1), 0);
      scratch.sql.run('DELETE FROM log_1 WHERE first = 2');
      expect(() => scratch.log().term(2)).toThrow('entry 2 is not in the log');
      expect(() => scratch.log().entries(1, 4, Infinity)).toThrow(InvariantError);
    }));
});
