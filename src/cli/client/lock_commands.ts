import type { Etcd, Lock } from '../../client/index.ts';
import { textOf } from '../../shared/lib/bytes.ts';
import type { Commands } from '../command.ts';
import { badArguments, Exit, Failure } from '../failure.ts';
import { wholeNumber } from '../parsed.ts';
import type { Task } from '../task.ts';
import { firstSignal, runChild } from './child.ts';
import { isMessage, printMessage, printRange } from './print.ts';

const TTL_SECONDS = 10;

export const commands: Commands = {
  lock: {
    about: 'Waits for a lock, and holds it until Ctrl-C or the end of a command.',
    usage: '<name> [flags] [-- command …]',
    formats: ['simple', 'json', 'fields', 'protobuf'],
    flags: [
      {
        flag: 'ttl',
        value: '<seconds>',
        meaning: 'How long the lock survives a holder that has crashed',
        fallback: String(TTL_SECONDS),
      },
    ],
    notes: [
      'The command runs in a process group of its own, gets all signals, and is ended if the lock is',
      `lost (exit code ${Exit.lockLost}). EDGETCD_FENCING_TOKEN has a number that rises with each`,
      'holder. ETCD_LOCK_KEY and ETCD_LOCK_REV are those of etcdctl.',
    ],
    examples: ['lock nightly', 'lock nightly -- ./backup.sh --all'],
    run: lock,
  },
  elect: {
    about: 'Takes part in an election until Ctrl-C, or observes it.',
    usage: '<name> [value] [flags]',
    formats: ['simple', 'json', 'fields', 'protobuf'],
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
  const etcd = await task.etcd();
  const waiting = new AbortController();
  const ended = firstSignal();
  void ended.then(() => waiting.abort(new Failure('interrupted before the lock was free')));
  const held = await etcd.lock(name).ttl(ttl).acquire({ signal: waiting.signal });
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
