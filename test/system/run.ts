import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { REFUSAL } from '../../src/cli/conditions/invocation.ts';
import { intBetween, type Prng } from '../../src/shared/lib/prng.ts';
import { Violation } from '../sim/violation.ts';
import { LATE_BATCH } from '../support/error_logs.ts';
import { type Backup, backUp, restore } from './backups.ts';
import { Bounds } from './bounds.ts';
import { count } from './counting.ts';
import { CallError } from './doors/door.ts';
import { EVENT_SCRIPTS } from './events.ts';
import { attempt, insist } from './patience.ts';
import { describePlan, type EventName, MiB, type Plan } from './plan.ts';
import { Replay } from './replay.ts';
import { Scene, type Surroundings } from './scene.ts';
import { Site } from './site.ts';

export interface RunOptions {
  readonly plan: Plan;
  readonly prng: Prng;
  readonly checkout: string;
  readonly port: number;
  /** The run consists of so many increments under faults, instead of its events. */
  readonly increments: number | null;
  readonly print: ((line: string) => void) | null;
}

export interface Report {
  /** Null if every check has held. */
  readonly failure: string | null;
  readonly summary: string;
}

/** At the end of every run, with lost responses. */
const INCREMENTS = 200;

/** No run needs this long. Each wait has a shorter limit, so only a slow loop gets here. */
const RUN_MS_MAX = 600_000;

/** The errors that the events cause on purpose. Any other one in a program's log fails the run. */
const ANNOUNCED_ERRORS: readonly RegExp[] = [
  // workerd reports the streams that the reset of an object has cut.
  /Uncaught exception: workerd\/.* remote\.jsg\.Error: (Durable Object reset|the system test resets|internal error)/,
  // A restore resets the members too, and so does adding a removed member again. A member ends its
  // streams first, but does not wait for a replica or a slow watcher to read the rest.
  /Uncaught exception: workerd\/.*jsg\.Error: the member (is being restored|starts with (the restored|a new database))/,
  // A write that the test fails, at its statement or at its commit. The fault hits whichever write
  // comes next, and the layer that made it may put its own name before the platform's text.
  /(stopping|remote\.jsg\.Error): .*(out of memory: SQLITE_NOMEM|Network connection lost|Internal error in Durable)/,
  // With TLS, the host of the named clusters has a Unix socket, which is missing while it restarts.
  /Could not connect to the server: No such file or directory/,
  LATE_BATCH,
];

/** Runs one plan. A run that fails keeps its directory, with the log and the data. */
export async function run(options: RunOptions): Promise<Report> {
  const { plan, prng, checkout, port, increments, print } = options;
  const directory = mkdtempSync(join(tmpdir(), `edgetcd-system-${plan.seed}-`));
  const logFile = join(directory, 'log');
  let isOver = false;
  const log = (text: string): void => {
    if (isOver) return;
    const line = `${(performance.now() / 1_000).toFixed(2)} ${text}`;
    appendFileSync(logFile, `${line}\n`);
    print?.(line);
    if (text.includes(REFUSAL)) fail(new Violation('Y4', text));
  };
  let fail: (error: unknown) => void = () => {};
  const failed = new Promise<never>((_, reject) => {
    fail = reject;
  });
  const crashed = (what: string) => fail(new Violation('Y4', what));
  const onError = (text: string): void => {
    if (!ANNOUNCED_ERRORS.some((pattern) => pattern.test(text))) crashed(`the log has: ${text}`);
  };
  const site = new Site({ plan, checkout, directory, port, log, onError, crashed });
  const bounds = new Bounds(plan, site.shape);
  const sampling = setInterval(() => bounds.check().catch(fail), 1_000);
  const limit = setTimeout(() => fail(new Violation('V2', 'the run does not end')), RUN_MS_MAX);
  const scenes: Scene[] = [];
  log(describePlan(plan));
  const played = await Promise.race([
    increments === null
      ? play({ site, prng, log, fail }, directory, scenes).then(() => count(site, INCREMENTS, log))
      : site.found().then(() => count(site, increments, log)),
    failed,
  ]).then(() => null, describe);
  log(played ?? 'every check has held');
  isOver = true;
  clearInterval(sampling);
  clearTimeout(limit);
  const closed = Promise.all([site.shape.close(), ...scenes.map((scene) => scene.close())]);
  const failure = await closed.then(
    () => played,
    (error) => played ?? describe(error),
  );
  const summary = increments === null ? summaryOf(scenes, bounds) : `${increments} increments`;
  if (failure !== null) return { failure: `${failure}\n  the log is ${logFile}`, summary };
  rmSync(directory, { recursive: true, force: true });
  return { failure, summary };
}

function describe(error: Error | undefined): string {
  return error instanceof Violation ? error.message : String(error?.stack ?? error);
}

/** The events under load, with the restores of the plan, and two of one backup at the end. */
async function play(surroundings: Surroundings, directory: string, scenes: Scene[]): Promise<void> {
  const { site, prng, log } = surroundings;
  await site.found();
  let scene = new Scene(surroundings, new Replay());
  scenes.push(scene);
  await scene.allServe();
  const goBackTo = async (backup: Backup, count: number) => {
    await scene.finish();
    log(`restores revision ${backup.revision}`);
    const revision = await restore(site, backup, count);
    scene = new Scene(surroundings, scene.replay.restored(backup.revision, revision));
    scenes.push(scene);
    // The contenders from before the backup ask again, and a new one gets a token to compare.
    for (const lease of scene.replay.endedLeases) {
      await attempt(scene.workload.lock(scene.client(0), lease));
    }
    await insist('a lock', () => scene.workload.lock(scene.client(0)));
    // Caches may still have the state from before the restore.
    for (let reads = 0; reads < 10; reads++) await scene.nearReads.read();
    for (const member of site.members) await scene.readAll(member, revision);
  };
  const parts = splitAtRestores(site.plan.events);
  for (const events of parts) {
    // The last event precedes the recovery, so that no request of the test helps with it.
    const backupAt = intBetween(prng, 0, Math.max(0, events.length - 1));
    const happen = async (some: readonly Exclude<EventName, 'restore'>[]) => {
      for (const event of some) {
        await underLoad(scene);
        site.shape.renewCertificates();
        log(`event: ${event}`);
        await EVENT_SCRIPTS[event](scene);
      }
    };
    await happen(events.slice(0, backupAt));
    await underLoad(scene);
    const backup = await backUp(scene, directory);
    await happen(events.slice(backupAt));
    log('the faults are over');
    await goBackTo(backup, 1);
    if (events === parts.at(-1)) await goBackTo(backup, 2);
  }
  await scene.finish();
  const { highest, beforeRestore } = scene.replay.tokens;
  log(`the fencing token has risen from ${beforeRestore} to ${highest} across the second restore`);
}

function underLoad(scene: Scene): Promise<void> {
  scene.startLoad();
  return sleep(intBetween(scene.prng, 1_000, 2_500));
}

function splitAtRestores(events: readonly EventName[]): Exclude<EventName, 'restore'>[][] {
  const parts: Exclude<EventName, 'restore'>[][] = [[]];
  for (const event of events) {
    if (event === 'restore') parts.push([]);
    else parts.at(-1)?.push(event);
  }
  return parts;
}

function summaryOf(scenes: readonly Scene[], { peaks }: Bounds): string {
  const histories = scenes.map(({ history }) => history);
  const near = scenes.flatMap(({ nearReads }) => nearReads.reads);
  const copies = near.filter(({ provenance }) => provenance?.ageMs !== 0);
  const sources = [...new Set(copies.map(({ provenance }) => provenance?.source))].sort().join(' ');
  const results = histories.flatMap(({ calls }) => calls.map(({ result }) => result));
  const errors = results.filter((result) => result instanceof CallError);
  const notDone = errors.filter(({ isNotDone }) => isNotDone).length;
  const revisions = histories.reduce((sum, history) => sum + history.revisions.size, 0);
  const [files, memory] = [peaks.fileBytes, peaks.processBytes].map((n) => Math.round(n / MiB));
  return (
    `${results.length} calls (${notDone} not done, ${errors.length - notDone} unknown), ` +
    `${near.length} near reads (${copies.length} without a read index: ${sources}), ` +
    `${revisions} revisions, at most ${files} MiB of files and ${memory} MiB of memory`
  );
}
