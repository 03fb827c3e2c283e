import { randomInt } from 'node:crypto';
import { Mirror } from '../../browse/mirror.ts';
import type { Etcd } from '../../client/index.ts';
import { equalBytes } from '../../shared/lib/bytes.ts';
import { accessOf } from '../access.ts';
import type { Commands } from '../command.ts';
import { badArguments, reasonOf } from '../failure.ts';
import { FORMATS } from '../global_flags.ts';
import { wholeNumber } from '../parsed.ts';
import { Target } from '../target.ts';
import type { Task } from '../task.ts';
import { printLosses } from './changes.ts';
import { firstSignal } from './child.ts';
import { argumentBytes } from './go_text.ts';

/** How often the number of copied keys is printed, as by etcdctl. */
const REPORT_MS = 30_000;
/** Outlasts a slow response, and ends the lease of a command that was killed. */
const PROBE_SECONDS = 600;

export const commands: Commands = {
  'make-mirror': {
    about: 'Copies keys to another cluster, and then all their changes, until Ctrl-C.',
    usage: '<destination> [flags]',
    formats: FORMATS,
    flags: [
      { flag: 'prefix', value: '<prefix>', meaning: 'Only the keys with the prefix' },
      { flag: 'dest-prefix', value: '<prefix>', meaning: 'Takes the place of the prefix' },
      { flag: 'no-dest-prefix', meaning: 'Copies the keys without their prefix' },
      {
        flag: 'rev',
        value: '<revision>',
        meaning: 'Copy only changes, beginning with those of this revision',
      },
      { flag: 'dest-cluster', value: '<name>', meaning: 'A named cluster of the destination' },
      { flag: 'dest-user', value: '<name[:password]>', meaning: 'The user at the destination' },
      { flag: 'dest-password', value: '<text>', meaning: 'The password of --dest-user' },
      { flag: 'dest-cacert', value: '<file>', meaning: 'Like --cacert, for the destination' },
      { flag: 'dest-cert', value: '<file>', meaning: 'Like --cert, for the destination' },
      { flag: 'dest-key', value: '<file>', meaning: 'Like --key, for the destination' },
      { flag: 'dest-insecure-transport', meaning: 'Has no effect: the URL decides' },
      {
        flag: 'max-txn-ops',
        value: '<count>',
        meaning: 'Operations in a transaction of the destination',
        fallback: '128',
      },
    ],
    notes: [
      'It continues after lost connections. It prints the number of copied keys every 30 seconds, and',
      'at the end the revision with which --rev continues. Keys that only the destination has stay.',
    ],
    examples: ['make-mirror --prefix config/ https://backup.example.com'],
    run: makeMirror,
  },
};

async function makeMirror(task: Task): Promise<void> {
  const [destination, ...more] = task.args;
  if (destination === undefined || more.length > 0) {
    throw badArguments('make-mirror takes one destination argument');
  }
  const [prefix, targetPrefix] = prefixesOf(task);
  const revision = wholeNumber(task, 'rev');
  const txnOpsMax = task.line.has('max-txn-ops') ? wholeNumber(task, 'max-txn-ops') : Infinity;
  if (txnOpsMax < 1) throw badArguments('--max-txn-ops must be at least 1');
  const source = await task.etcd();
  using target = await targetOf(task, destination);
  await checkApart(source, target, prefix, targetPrefix);
  const onPause = (error: Parameters<typeof reasonOf>[0]): void => {
    task.err.line(`the mirror waits: ${reasonOf(error)}`);
  };
  const ended = new AbortController();
  const plan = { source, target, prefix, targetPrefix, revision, txnOpsMax, onPause };
  const mirror = new Mirror(plan, ended.signal);
  void firstSignal().then(() => ended.abort());
  let reported = '';
  const reportLosses = (): void => {
    const counts = JSON.stringify(mirror.losses);
    if (counts !== reported) printLosses(task.err, mirror.losses);
    reported = counts;
  };
  const report = setInterval(() => {
    reportLosses();
    task.out.line(String(mirror.total));
    task.out.flush();
  }, REPORT_MS);
  try {
    await mirror.run();
  } catch (error) {
    reportLosses();
    if (mirror.revision > 0) task.err.line(`to continue, use --rev ${mirror.revision + 1}`);
    if (!ended.signal.aborted) throw error;
  } finally {
    clearInterval(report);
  }
}

/** The prefixes of the source and of the destination. @throws Failure */
function prefixesOf(task: Task): readonly [Uint8Array, Uint8Array] {
  const [prefix, given] = ['prefix', 'dest-prefix'].map((flag) => task.text(flag));
  const isWithout = task.line.isOn('no-dest-prefix');
  if (isWithout && given) {
    const text =
      '`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one';
    throw badArguments(text);
  }
  const wanted = isWithout ? '' : (given ?? prefix ?? '');
  return [argumentBytes(prefix ?? ''), argumentBytes(wanted)];
}

function targetOf(task: Task, destination: string): Promise<Etcd> {
  const access = { ...accessOf(task.line, 'dest-'), endpoints: [destination] };
  return new Target(access, task, 'Destination Password: ').etcd();
}

/** The mirror would copy its own copies, without an end. @throws Failure */
async function checkApart(
  source: Etcd,
  target: Etcd,
  prefix: Uint8Array,
  targetPrefix: Uint8Array,
): Promise<void> {
  // Users may read only keys with their prefix.
  const read = (etcd: Etcd, key: Uint8Array) =>
    etcd.call('/v3/kv/range', { key: key.length === 0 ? Uint8Array.of(0) : key, keysOnly: true });
  const [from, to] = await Promise.all([read(source, prefix), read(target, targetPrefix)]);
  const isWithin = equalBytes(targetPrefix.subarray(0, prefix.length), prefix);
  if (!isWithin || from.header?.clusterId !== to.header?.clusterId) return;
  if (!(await shareLeases(source, target))) return;
  throw badArguments('the copies would be among the keys to copy: choose another --dest-prefix');
}

/** Deployments with the same settings have the same cluster id, but only one knows a new lease. */
async function shareLeases(source: Etcd, target: Etcd): Promise<boolean> {
  const ID = BigInt(randomInt(1, 2 ** 48));
  await target.call('/v3/lease/grant', { ID, TTL: PROBE_SECONDS });
  try {
    return (await source.call('/v3/lease/timetolive', { ID })).TTL >= 0;
  } finally {
    await target.call('/v3/lease/revoke', { ID });
  }
}
