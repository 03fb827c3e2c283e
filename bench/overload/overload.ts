import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../src/shared/lib/error.ts';
import { type OverloadOptions, type OverloadTarget, overloadLoads } from '../options.ts';
import { type Row, renderMarkdown } from '../table.ts';
import { deletion, deletionHeading } from './deletion.ts';
import { surge, surgeHeading } from './surge.ts';
import { startTarget, type Target } from './target.ts';
import { crowd, waitersHeading } from './waiters.ts';

const labels = { one: '1 member', three: '3 members', etcd: 'etcd' };
/** etcd's time grows with the square of the queue. */
const rivalWaitersMax = 1_000;

/** Yields a table in Markdown for each part. Each row has a new cluster. */
export async function* measureOverload(
  { parts, targets, checkout, seconds, waiters, keys }: OverloadOptions,
  withRival: boolean,
  signal: AbortSignal,
  progress: (text: string) => void,
): AsyncGenerator<string> {
  const ours = targets.filter((name) => name !== 'etcd');
  const all = withRival ? targets : ours;
  const rows: Row[] = [];
  const measure = async (
    title: string,
    names: readonly OverloadTarget[],
    work: (target: Target) => Promise<Row>,
  ) => {
    for (const name of names) {
      const target = await startTarget(name, checkout, signal);
      // A collapse is a result too.
      const cells = await supervised(work(target), target, signal).catch((error) => {
        progress(messageOf(error));
        return [`failed: ${messageOf(error).split('\n')[0]}`];
      });
      await target.stop();
      signal.throwIfAborted();
      rows.push([title, labels[name], ...cells]);
      progress([title, labels[name], ...cells].join(' | '));
    }
  };
  const table = (title: string, heading: Row) =>
    renderMarkdown([title, 'server', ...heading], rows.splice(0));
  for (const load of overloadLoads.filter((each) => parts.includes(each))) {
    await measure(load, all, (target) => surge(target, load, seconds, signal, progress));
  }
  if (rows.length > 0) yield table('load', surgeHeading);
  if (parts.includes('waiters')) {
    for (const count of waiters) {
      await measure(`${count}`, count > rivalWaitersMax ? ours : all, (at) => crowd(at, count));
    }
    yield table('waiters', waitersHeading);
  }
  if (parts.includes('deletion')) {
    await measure(`${keys}`, ours, (target) => deletion(target, keys, signal));
    yield table('deleted keys', deletionHeading);
  }
}

/** Clients would go on trying after the end of their server. */
async function supervised(work: Promise<Row>, target: Target, signal: AbortSignal): Promise<Row> {
  for (;;) {
    const row = await Promise.race([work, sleep(250, null, { signal })]);
    target.check?.();
    if (row !== null) return row;
  }
}
