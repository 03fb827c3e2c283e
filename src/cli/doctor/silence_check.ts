import { setTimeout as sleep } from 'node:timers/promises';
import { type Cost, readCost } from '../../browse/cost.ts';
import { within } from '../../shared/lib/timers.ts';
import { Failure } from '../failure.ts';
import type { Task } from '../task.ts';
import { msText } from './report.ts';
import { EVENT_MS, type Trial } from './store_checks.ts';

/** How long a member may take to learn of a closed connection without a probe. */
const NOTICE_MS = 2_000;

/**
 * Watches as a client of etcd does, without heartbeats. Finds out whether the way to the member
 * keeps a silent stream open, and whether it reports the stream's end.
 */
export async function checkSilence(
  task: Task,
  trial: Trial,
  key: string,
  silenceMs: number,
): Promise<void> {
  const { report, etcd } = trial;
  const left = new AbortController();
  const signal = AbortSignal.any([trial.signal, left.signal]);
  try {
    const reader = await within(EVENT_MS, openWatch(task, key, signal));
    if (reader === 'late') throw new Failure('a watch over HTTP does not begin');
    const startMs = performance.now();
    const heard = hearsEvent(reader).catch(() => false);
    await within(silenceMs, heard);
    signal.throwIfAborted();
    const silence = msText(performance.now() - startMs);
    await etcd.put(key, '');
    if ((await within(EVENT_MS, heard)) !== true) {
      const way =
        'set EDGETCD_STREAM_PROBES=true, or EDGETCD_STREAM_HEARTBEATS=true if that is not enough and your clients skip empty lines';
      return report.line('note', `a watch without heartbeats was lost within ${silence}: ${way}`);
    }
    report.line('ok', `a watch without heartbeats gets an event after ${silence} of silence`);
    await report.optional('the end of that watch', () => checkDeparture(trial, left));
  } finally {
    left.abort();
  }
}

async function openWatch({ target }: Task, key: string, signal: AbortSignal) {
  const token = await target.token();
  const headers = {
    accept: 'application/json; heartbeats=false',
    // Such a watch is at a member, not at a replica.
    'grpc-metadata-hasleader': 'true',
    ...(token !== null && { authorization: token }),
  };
  const body = JSON.stringify({ create_request: { key: Buffer.from(key).toString('base64') } });
  const init = { method: 'POST', headers, body, signal };
  const response = await target.fetch(`${target.urls[0]}/v3/watch`, init).catch((error: Error) => {
    throw new Failure(error.message);
  });
  if (!response.ok || response.body === null) throw new Failure(await response.text());
  return response.body.getReader();
}

async function hearsEvent(reader: ReadableStreamDefaultReader<Uint8Array>): Promise<boolean> {
  for (let text = ''; !text.includes('"events"'); ) {
    const { done, value } = await reader.read();
    if (done) return false;
    text += Buffer.from(value);
  }
  return true;
}

async function checkDeparture({ report, etcd }: Trial, left: AbortController): Promise<void> {
  const count = async () => streamCount(readCost(await etcd.maintenance.metrics()));
  const before = await count();
  if (before === 0) return report.line('note', 'this server does not count its streams');
  left.abort();
  await sleep(NOTICE_MS);
  if ((await count()) < before) report.line('ok', 'the member notices at once that it has closed');
  else {
    const effect = 'a member may stay awake for minutes after a watcher has left';
    report.line('note', `the number of streams did not fall when it closed: ${effect}`);
  }
}

/** The streams over HTTP and the waiting calls of all members. */
export function streamCount({ members }: Cost): number {
  const reasons = members.flatMap((member) => member.reasons);
  return reasons.reduce((sum, { reason, count }) => sum + (reason === 'stream' ? count : 0), 0);
}
