import { type Etcd, EtcdLockHeldError, type Lock } from '../../client/index.ts';
import { textOf } from '../../shared/lib/bytes.ts';
import { parseDuration } from '../../shared/lib/duration.ts';
import type { Commands } from '../command.ts';
import { badArguments, Exit, Failure } from '../failure.ts';
import { wholeNumber } from '../parsed.ts';
import type { Task } from '../task.ts';
import { firstSignal, runChild } from './child.ts';
import { isMessage, printMessage, printRange } from './print.ts';

const TTL_SECONDS = 10;
/** A timer holds 596 hours. */
const WAIT_MS_MAX = 500 * 3_600_000;

export const commands: Commands = {
  lock: {
    about: 'Waits for a lock, and holds it until Ctrl-C or the end of a command.',
    usage: '<name> [flags] [-- command …]',
    formats: ['simple', 'json', 'fields', 'protobuf'],
    hasHex: true,
    flags: [
      {
        flag: 'ttl',
        value: '<seconds>',
        meaning: 'How long the lock survives a holder that has crashed',
        fallback: String(TTL_SECONDS),
      },
      { flag: 'no-wait', meaning: 'Give up at once if the lock is held' },
      { flag: 'wait', value: '<duration>', meaning: 'Give up after this time, such as 30s' },
    ],
    notes: [
      'The command runs in a process group of its own, gets our signals, and is ended if the lock is',
      `lost (exit code ${Exit.lockLost}). EDGETCD_FENCING_TOKEN has a number that rises with each`,
      'holder. ETCD_LOCK_KEY and ETCD_LOCK_REV are those of etcdctl.',
      `If it gives up, the command does not run, and the exit code is ${Exit.lockHeld}.`,
    ],
    examples: [
      'lock nightly',
      'lock nightly -- ./backup.sh --all',
      'lock --no-wait nightly -- ./backup.sh',
    ],
    run: lock,
  },
  elect: {
    about: 'Takes part in an election until Ctrl-C, or observes it.',
    usage: '<name> [value] [flags]',
    formats: ['simple', 'json', 'fields', 'protobuf'],
    hasHex: true,
    flags: [{ flag: 'listen', short: 'l', meaning: 'Only observe the leaders' }],
    examples: ['elect scheduler host-1', 'elect --listen scheduler'],
    run: elect,
  },
};

async function lock(task: Task): Promise<number> {
  const [name, ...command] = task.args;
  if (name === undefined) {
    throw badArguments('lock takes a lock name argument and an optional command to execute');
  }
  const ttl = task.line.has('ttl') ? wholeNumber(task, 'ttl') : TTL_SECONDS;
  if (ttl < 1) throw badArguments(`--ttl must be 1 or more seconds, not ${ttl}`);
  const waitMs = waitMsOf(task);
  const etcd = await task.etcd();
  const waiting = new AbortController();
  const ended = firstSignal();
  void ended.then(() => waiting.abort(new Failure('interrupted before the lock was free')));
  const held = await acquire(etcd.lock(name).ttl(ttl), waitMs, waiting);
  try {
    if (command.length > 0) return await runLocked(held, command);
    await printKeyOf(task, etcd, held.key);
    const lost = new Promise((resolve) => held.signal.addEventListener('abort', resolve));
    await Promise.race([ended, lost]);
    if (held.signal.aborted) throw lockLost(held.signal);
    return 0;
  } finally {
    await held.release().catch(() => {});
  }
}

/** As for flock, a number is seconds. @returns null to wait for ever @throws Failure */
function waitMsOf(task: Task): number | null {
  const text = task.line.isEmpty('wait') ? '' : task.text('wait');
  const isAtOnce = task.line.isOn('no-wait');
  task.line.check(Number.POSITIVE_INFINITY);
  if (text === null) return isAtOnce ? 0 : null;
  if (isAtOnce) throw badArguments('give only one of --no-wait and --wait');
  const waitMs = parseDuration(text) ?? parseDuration(`${text}s`);
  if (waitMs !== null && waitMs >= 0 && waitMs <= WAIT_MS_MAX) return waitMs;
  throw badArguments(`--wait must be a duration such as 30s, up to 500h, not "${text}"`);
}

/**
 * Gives up only if the cluster says that the lock is held. A cluster that does not respond is
 * another error, which a script must not take for a job that runs elsewhere.
 */
async function acquire(
  lock: ReturnType<Etcd['lock']>,
  waitMs: number | null,
  { signal }: AbortController,
): Promise<Lock> {
  if (waitMs === null) return lock.acquire({ signal });
  if (waitMs > 0) {
    const late = AbortSignal.timeout(Math.ceil(waitMs));
    try {
      return await lock.acquire({ signal: AbortSignal.any([signal, late]) });
    } catch (error) {
      if (!late.aborted || signal.aborted) throw error;
    }
  }
  return lock.tryAcquire({ signal }).catch((error: unknown) => {
    throw error instanceof EtcdLockHeldError ? new Failure(error.message, Exit.lockHeld) : error;
  });
}

async function runLocked(held: Lock, command: readonly string[]): Promise<number> {
  const env = {
    EDGETCD_FENCING_TOKEN: String(held.fencingToken),
    ETCD_LOCK_KEY: textOf(held.key),
    ETCD_LOCK_REV: String(held.fencingToken),
  };
  const code = await runChild(command, env, held.signal);
  if (held.signal.aborted) throw lockLost(held.signal);
  return code;
}

function lockLost({ reason }: AbortSignal, what = 'lock'): Failure {
  const why = reason instanceof Error ? reason.message : String(reason);
  return new Failure(`the ${what} was lost: ${why}`, Exit.lockLost);
}

async function elect(task: Task): Promise<void> {
  const [name, value, ...more] = task.args;
  const isListening = task.line.isOn('listen');
  if (name === undefined || more.length > 0) {
    throw badArguments('elect takes one election name argument and an optional proposal argument');
  }
  const etcd = await task.etcd();
  const election = etcd.election(name, TTL_SECONDS);
  if (isListening) {
    if (value !== undefined) throw badArguments('proposal given but -l is set');
    for await (const leader of election.observe()) {
      await printKeyOf(task, etcd, leader.keyBytes);
    }
    return;
  }
  if (value === undefined) throw badArguments('no proposal argument but -l not set');
  const ended = firstSignal();
  const waiting = new AbortController();
  void ended.then(() => waiting.abort(new Failure('interrupted before the election was won')));
  const campaign = await election.campaign(value, { signal: waiting.signal });
  try {
    await printKeyOf(task, etcd, campaign.key);
    const lost = new Promise((resolve) => campaign.signal.addEventListener('abort', resolve));
    await Promise.race([ended, lost]);
    if (campaign.signal.aborted) throw lockLost(campaign.signal, 'leadership');
  } finally {
    await campaign.resign().catch(() => {});
  }
}

async function printKeyOf(task: Task, etcd: Etcd, key: Uint8Array): Promise<void> {
  const response = await etcd.call('/v3/kv/range', { key });
  if (isMessage(task)) printMessage(task, 'RangeResponse', response);
  else printRange(task, response);
  task.out.flush();
}
