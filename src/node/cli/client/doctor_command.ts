import { Code, EtcdError, type messages } from '../../../client/index.ts';
import type { Commands } from '../command.ts';
import { asFailure, Exit, reasonOf } from '../failure.ts';
import { visible } from '../output.ts';
import { commandFor } from '../shell_word.ts';
import type { Task } from '../task.ts';
import { counted, durationText, sizeText } from './go_text.ts';

export const commands: Commands = {
  doctor: {
    about: 'Checks a cluster: reach, leader, lag, space, alarms, equal data, access.',
    usage: '[flags]',
    notes: ['Name all members by --endpoints to compare them. It exits with 1 if something fails.'],
    examples: ['doctor', 'doctor --endpoints http://127.0.0.1:2379,http://127.0.0.1:22379'],
    run: doctor,
  },
};

type Level = 'ok' | 'note' | 'FAIL';
type Report = (level: Level, text: string) => void;

/** A member further behind than this, in entries of the log, serves stale reads. */
const LAG_MAX = 1_000;

/** The part of the quota from which on the store is nearly full. */
const FULL = 0.8;

async function doctor(task: Task): Promise<number> {
  let failures = 0;
  const report: Report = (level, text) => {
    if (level === 'FAIL') failures++;
    task.out.line(`${level.padEnd(4)}  ${text}`);
    task.out.flush();
  };
  const found = await reach(task, report);
  if (found.length > 0) {
    checkMembers(found, report);
    await checkCluster(task, report);
    if (found.length > 1) await compareData(task, report);
  }
  return failures > 0 ? Exit.error : 0;
}

async function reach(task: Task, report: Report): Promise<messages.StatusResponse[]> {
  const found: messages.StatusResponse[] = [];
  for (const endpoint of task.target.endpoints) {
    const etcd = await task.target.clientOf([endpoint]);
    const startMs = performance.now();
    try {
      const status = await etcd.maintenance.status();
      const tookMs = performance.now() - startMs;
      const id = status.header?.memberId.toString(16);
      report(
        'ok',
        `${endpoint} responds in ${durationText(tookMs)}: member ${id}, ${status.version}`,
      );
      found.push(status);
    } catch (error) {
      const failure = asFailure(error);
      if (failure === null) throw error;
      report('FAIL', visible(`${endpoint} does not respond: ${failure.message}`));
    }
  }
  return found;
}

function checkMembers(found: readonly messages.StatusResponse[], report: Report): void {
  const leaders = new Set(found.map(({ leader }) => leader));
  const [leader = 0n] = leaders;
  if (leaders.has(0n)) report('FAIL', 'there is no leader: a majority of the members must run');
  else if (leaders.size > 1) report('note', 'the members name different leaders: an election runs');
  else report('ok', `the leader is ${leader.toString(16)}`);
  const last = Math.max(...found.map(({ raftIndex }) => raftIndex));
  for (const { header, raftAppliedIndex, dbSize, dbSizeQuota, errors } of found) {
    const id = header?.memberId.toString(16);
    const lag = last - raftAppliedIndex;
    if (lag > LAG_MAX) report('note', `${id} is ${lag} entries behind`);
    const isFull = dbSizeQuota > 0 && dbSize > dbSizeQuota * FULL;
    const space = dbSizeQuota > 0 ? ` of ${sizeText(dbSizeQuota)}` : '';
    const advice = isFull ? ': compact the history, then run defrag' : '';
    report(isFull ? 'note' : 'ok', `${id} stores ${sizeText(dbSize)}${space}${advice}`);
    for (const error of errors) report('FAIL', `${id}: ${error}`);
  }
}

async function checkCluster(task: Task, report: Report): Promise<void> {
  const etcd = await task.etcd();
  /** Runs a check that needs permissions which the user may not have. */
  const check = async (name: string, work: () => Promise<void>): Promise<void> => {
    try {
      await work();
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      const isDenied = asFailure(error)?.exit === Exit.denied;
      const isMissing = error.code === Code.unimplemented;
      report(isDenied || isMissing ? 'note' : 'FAIL', `${name}: ${reasonOf(error)}`);
    }
  };
  await check('alarms', async () => {
    const alarms = await etcd.maintenance.alarms();
    for (const { memberID, alarm } of alarms) {
      report(
        'FAIL',
        `${memberID.toString(16)} has the alarm ${alarm}: see docs/operation/maintenance.md`,
      );
    }
    if (alarms.length === 0) report('ok', 'there are no alarms');
  });
  await check('access', async () => {
    if (await etcd.auth.enabled()) report('ok', 'users must log in');
    else {
      const command = commandFor(task, ['auth', 'enable'], []);
      report('note', `everybody who reaches the cluster may write: see ${command}`);
    }
  });
  await check('leases', async () => {
    const { leases } = await etcd.call('/v3/lease/leases', {});
    if (leases.length > 0) {
      report('note', `${counted(leases.length, 'lease')}: each renewal wakes a sleeping cluster`);
    }
  });
}

/** All members must have the same keys at one revision. */
async function compareData(task: Task, report: Report): Promise<void> {
  const etcd = await task.etcd();
  const { header } = await etcd.call('/v3/kv/range', { key: Uint8Array.of(0), countOnly: true });
  const hashes = new Set<number>();
  for (const endpoint of task.target.endpoints) {
    const member = await task.target.clientOf([endpoint]);
    try {
      hashes.add((await member.maintenance.hashKV(header?.revision ?? 0)).hash);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      report('note', `${endpoint} cannot be compared: ${reasonOf(error)}`);
      return;
    }
  }
  if (hashes.size === 1) report('ok', `all members have the same data at ${header?.revision}`);
  else report('FAIL', 'the members have different data: see docs/operation/maintenance.md');
}
