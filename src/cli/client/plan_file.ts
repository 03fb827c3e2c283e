import { createHash, randomBytes } from 'node:crypto';
import {
  closeSync,
  fstatSync,
  fsyncSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import { type Entry, Journal } from '../../browse/revert/journal.ts';
import type { Plan, Step } from '../../browse/revert/plan.ts';
import { importLimits } from '../../shared/config/import.ts';
import type { Environment } from '../../shared/lib/command.ts';
import { crc32c } from '../../shared/lib/crc32c.ts';
import { messageOf } from '../../shared/lib/error.ts';
import { Failure } from '../failure.ts';
import { stateDirectory } from '../state_directory.ts';
import type { Origin } from './plan_origin.ts';

/**
 * The plan of an undo or a restore on disk. The file is a row of frames: a head, the pages, null,
 * and then the entries of the journal. A frame is a length, a checksum and a value in V8's format.
 *
 * The cluster does not keep the plan: it may have no room for the plan, and cannot keep the history
 * if the writes need that room.
 */

const FORMAT = 1;
const FRAME_HEAD_BYTES = 8;

interface Head {
  readonly format: number;
  readonly origin: Origin;
  readonly plan: Omit<Plan, 'pages'>;
}

export interface SavedPlan {
  readonly path: string;
  readonly origin: Origin;
  readonly plan: Plan;
  readonly journal: Journal;
  /** Of the whole frames. A crash may have left a part of another one. */
  readonly bytes: number;
}

/** The second one is for users without a home, as in many containers. */
function directoriesOf(environment: Environment): string[] {
  return [stateDirectory(environment), environment['TMPDIR'] || tmpdir()];
}

function prefixOf(command: string): string {
  return `edgetcd-${createHash('sha256').update(command).digest('hex').slice(0, 16)}-`;
}

/** The user's own plans for a command, of any cluster. @throws Failure if one is damaged */
export function* savedPlans(environment: Environment, command: string): Generator<SavedPlan> {
  const prefix = prefixOf(command);
  for (const directory of directoriesOf(environment)) {
    for (const name of namesIn(directory).filter((each) => each.startsWith(prefix))) {
      const path = join(directory, name);
      try {
        const { uid, mtimeMs } = lstatSync(path);
        if (uid !== (process.getuid?.() ?? uid)) continue;
        if (name.endsWith('.plan')) yield load(path);
        const isAbandoned = Date.now() - mtimeMs > importLimits.abandonedPlanMs;
        if (name.endsWith('.part') && isAbandoned) rmSync(path, { force: true });
      } catch (error) {
        // The same command may run for another cluster, and have removed its file.
        if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      }
    }
  }
}

function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory);
  } catch {
    return [];
  }
}

/** The plan is durable when this returns. @throws Failure */
export function savePlan(
  environment: Environment,
  command: string,
  origin: Origin,
  { pages, ...plan }: Plan,
): Pick<SavedPlan, 'path' | 'bytes'> {
  function* frames() {
    yield frameOf({ format: FORMAT, origin, plan } satisfies Head);
    for (const page of pages) yield frameOf(page);
    yield frameOf(null);
  }
  const reasons: string[] = [];
  for (const directory of directoriesOf(environment)) {
    const path = join(directory, `${prefixOf(command)}${randomBytes(4).toString('hex')}.plan`);
    try {
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      writeDurably(path, frames());
      return { path, bytes: lstatSync(path).size };
    } catch (error) {
      reasons.push(messageOf(error));
    }
  }
  throw new Failure(
    `the plan cannot be saved, so nothing was written: ${reasons.join('; ')}\nSet XDG_STATE_HOME to a directory with room for it.`,
  );
}

/** Writes a whole file or none. Only the user may read it, because it has values. */
export function writeDurably(path: string, chunks: Iterable<Uint8Array | string>): void {
  const part = `${path}.part`;
  using file = open(part, 'wx');
  try {
    for (const chunk of chunks) writeFileSync(file.fd, chunk);
    fsyncSync(file.fd);
    renameSync(part, path);
  } finally {
    rmSync(part, { force: true });
  }
  // Windows cannot sync a directory.
  if (process.platform === 'win32') return;
  using directory = open(dirname(path), 'r');
  fsyncSync(directory.fd);
}

/** Appends new entries to the file. They need no sync: a run compares all keys as it resumes. */
export function keepJournal(
  { path, bytes }: Pick<SavedPlan, 'path' | 'bytes'>,
  journal: Journal,
): Disposable {
  truncateSync(path, bytes);
  const file = open(path, 'a');
  journal.onEntry = (entry) => writeFileSync(file.fd, frameOf(entry));
  return file;
}

function load(path: string): SavedPlan {
  const frames = framesOf(path);
  const head = frames.next().value?.value as Head | undefined;
  const pages = { [Symbol.iterator]: () => pagesOf(path) };
  const plan = head?.format === FORMAT ? { ...head.plan, pages } : null;
  const journal = plan && new Journal(plan);
  let bytes = 0;
  for (const { value, end } of frames) {
    if (bytes > 0) journal?.add(value as Entry);
    if (bytes > 0 || value === null) bytes = end;
  }
  if (head && plan && journal && bytes > 0)
    return { path, origin: head.origin, plan, journal, bytes };
  throw new Failure(
    `the plan ${path} is damaged, or of another release: move it away to plan anew`,
  );
}

function* pagesOf(path: string): Generator<readonly Step[], void> {
  for (const { value } of framesOf(path)) {
    if (value === null) return;
    if (Array.isArray(value)) yield value;
  }
  throw new Failure(`the plan ${path} has changed while the command ran`);
}

function frameOf(value: unknown): Buffer {
  const [head, body] = [Buffer.alloc(FRAME_HEAD_BYTES), serialize(value)];
  head.writeUInt32BE(body.length);
  head.writeUInt32BE(crc32c(body), 4);
  return Buffer.concat([head, body]);
}

/** Ends at the first frame that is not whole. */
function* framesOf(path: string): Generator<{ value: unknown; end: number }, undefined> {
  using file = open(path, 'r');
  const [{ size }, head] = [fstatSync(file.fd), Buffer.alloc(FRAME_HEAD_BYTES)];
  for (let end = 0; readSync(file.fd, head) === head.length; ) {
    const length = head.readUInt32BE();
    end += head.length + length;
    if (length === 0 || end > size) return;
    const body = Buffer.alloc(length);
    readSync(file.fd, body);
    if (crc32c(body) !== head.readUInt32BE(4)) return;
    yield { value: deserialize(body), end };
  }
}

function open(path: string, flags: string): Disposable & { readonly fd: number } {
  const fd = openSync(path, flags, 0o600);
  return { fd, [Symbol.dispose]: () => closeSync(fd) };
}
