import { describe, expect, it } from 'vitest';
import type { HistoryRequest, ReadHistory } from '../../browse/history_page.ts';
import type { messages } from '../../client/index.ts';
import { EMPTY_BYTES, textOf, utf8 } from '../../shared/lib/bytes.ts';
import { ChangeLog, NOW } from './change_log.ts';

const signal = new AbortController().signal;

function change(revision: number): messages.KeyChange {
  const fields = { createRevision: 1, version: 1, lease: 0n, value: EMPTY_BYTES };
  const kv = { ...fields, key: utf8(`k${revision}`), modRevision: revision };
  return { type: 'PUT', kv, timeMs: 0, user: '' };
}

/** A history with pages of 100 changes, of which each page may look at 5,000 revisions. */
class Past {
  revisions: number[];
  compactRevision = 0;
  readonly requests: HistoryRequest[] = [];

  constructor(revisions: Iterable<number>) {
    this.revisions = [...revisions];
  }

  readonly read: ReadHistory = async (request) => {
    this.requests.push(request);
    const oldest = Math.max(request.minRevision, this.compactRevision, 1);
    const from = Math.max(oldest, request.maxRevision - 5_000);
    const found = this.revisions
      .filter((revision) => revision >= from && revision <= request.maxRevision)
      .reverse();
    const page = found.slice(0, 100);
    const nextRevision = found[100] ?? (from === oldest ? 0 : from - 1);
    return { changes: page.map(change), nextRevision, compactRevision: this.compactRevision };
  };
}

function upTo(last: number, step = 1): number[] {
  return Array.from({ length: Math.floor(last / step) }, (_, i) => (i + 1) * step);
}

async function opened(past: Past, now: number, revision = NOW): Promise<ChangeLog> {
  const log = new ChangeLog();
  log.advance(now);
  log.want(revision);
  await log.fill(past.read, signal);
  return log;
}

function revisionsOf(log: ChangeLog): number[] {
  return log.changes.map(({ revision }) => revision);
}

describe('ChangeLog', () => {
  it('reads one page of the newest changes, and more when the user scrolls', async () => {
    const past = new Past(upTo(300_000));
    const log = await opened(past, 300_000);
    expect(past.requests).toHaveLength(1);
    expect(log.changes[0]?.revision).toBe(300_000);
    log.want(NOW, 250);
    await log.fill(past.read, signal);
    expect(revisionsOf(log)).toEqual(upTo(300_000).reverse().slice(0, 300));
    expect(log.isLive && !log.isComplete).toBe(true);
  });

  it('keeps a bounded list, however far the user scrolls', async () => {
    const past = new Past(upTo(30_000));
    const log = await opened(past, 30_000);
    log.want(NOW, 20_000);
    await log.fill(past.read, signal);
    expect(log.changes).toHaveLength(10_000);
    expect(log.changes[0]?.revision).toBe(30_000);
  });

  it('jumps to any revision, with changes on both sides', async () => {
    const past = new Past(upTo(300_000, 3));
    const log = await opened(past, 300_000);
    past.requests.length = 0;
    log.want(150_000);
    await log.fill(past.read, signal);
    expect(past.requests.length).toBeLessThan(8);
    const at = log.indexAt(150_000);
    expect(log.changes[at]?.revision).toBe(150_000);
    expect(at).toBeGreaterThan(20);
    expect(log.isLive).toBe(false);
    log.want(NOW);
    await log.fill(past.read, signal);
    expect(log.changes[0]?.revision).toBe(300_000);
    expect(log.isLive).toBe(true);
  });

  it('has no gaps when the user steps through everything', async () => {
    const past = new Past(upTo(25_000, 2));
    const log = await opened(past, 25_000);
    const seen: number[] = [];
    for (let at = NOW; ; ) {
      log.want(at);
      await log.fill(past.read, signal);
      const found = log.changes[log.indexAt(at)];
      if (found === undefined) break;
      seen.push(found.revision);
      at = found.revision - 1;
    }
    expect(seen).toEqual(past.revisions.toReversed());
    expect(log.isComplete).toBe(true);
    expect(log.changes.length).toBeLessThanOrEqual(10_100);
  });

  it('adds new changes above, and tells by how many rows the others move', async () => {
    const past = new Past(upTo(10));
    const log = await opened(past, 10);
    past.revisions.push(11, 12);
    log.advance(12);
    await log.fill(past.read, signal);
    expect(revisionsOf(log)).toEqual(upTo(12).reverse());
    expect(log.shift).toBe(2);
  });

  it('begins anew after many changes, and does not read them all', async () => {
    const past = new Past(upTo(100));
    const log = await opened(past, 100);
    past.revisions = upTo(50_000);
    past.requests.length = 0;
    log.advance(50_000);
    await log.fill(past.read, signal);
    expect(log.changes[0]?.revision).toBe(50_000);
    expect(past.requests.length).toBeLessThan(8);
  });

  it('finds the only change of a long history, which ends with the last compaction', async () => {
    const past = new Past([60_000]);
    past.compactRevision = 50_000;
    const log = await opened(past, 90_000);
    expect(revisionsOf(log)).toEqual([60_000]);
    expect(log.isComplete).toBe(true);
    expect(log.compactRevision).toBe(50_000);
    log.want(55_000);
    await log.fill(past.read, signal);
    expect(log.indexAt(55_000)).toBe(-1);
    expect(log.isKnownAt(55_000)).toBe(true);
    expect(textOf(log.changes[0]?.key ?? EMPTY_BYTES)).toBe('k60000');
  });

  it('steps from change to change, whatever lies between', async () => {
    const log = await opened(new Past([10, 20, 20, 30, 40]), 45);
    const steps: (number | null)[] = [];
    for (let at: number | null = NOW; at !== null; at = log.step(at, 1)) steps.push(at);
    expect(steps).toEqual([NOW, 30, 20, 10]);
    expect([5, 10, 15, 20, 30, 40, 43, NOW].map((at) => log.step(at, -1))).toEqual([
      10,
      20,
      20,
      30,
      NOW,
      NOW,
      NOW,
      null,
    ]);
    expect([log.step(25, 1), log.step(NOW, 10), log.step(10, -10)]).toEqual([20, 10, NOW]);
  });
});
