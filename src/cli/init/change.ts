import {
  existsSync,
  mkdirSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { messageOf, StartError } from '../../node/common/start_error.ts';

/** A file that `edgetcd init` creates or changes. */
export interface Change {
  /** Relative to the project. */
  readonly path: string;
  readonly content: string;
  /** What the change adds to an existing file; null for a new file. */
  readonly adds: string | null;
  /** Settings that suit edgetcd, but that would change the rest of the Worker too. */
  readonly tips?: readonly string[];
}

/** An edit that only the user can make, as text that says what is missing and why. */
export class ManualEdit extends Error {
  override readonly name = 'ManualEdit';
}

/** Carries out a change, wholly or not at all. @throws StartError */
export function writeChange(directory: string, { path, content }: Change): void {
  const whole = join(directory, path);
  const target = existsSync(whole) ? realpathSync(whole) : whole;
  const temporary = `${target}.edgetcd-new`;
  try {
    mkdirSync(dirname(target), { recursive: true });
    const mode = statSync(target, { throwIfNoEntry: false })?.mode ?? 0o666;
    writeFileSync(temporary, content, { mode });
    renameSync(temporary, target);
  } catch (error) {
    rmSync(temporary, { force: true, recursive: true });
    throw new StartError(`cannot write ${whole}: ${messageOf(error)}`);
  }
}
