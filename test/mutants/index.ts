import { assert } from '../../src/shared/lib/assert.ts';
import { AGE_MUTANTS } from './age.ts';
import { COLLECTION_MUTANTS } from './collections.ts';
import { DEADLINE_MUTANTS } from './deadlines.ts';
import type { Edit, Mutant } from './mutant.ts';
import { RAFT_MUTANTS } from './raft.ts';
import { READ_LEASE_MUTANTS } from './read_lease.ts';
import { RECORD_MUTANTS } from './records.ts';
import { REPLICA_MUTANTS } from './replica.ts';
import { SEAL_MUTANTS } from './seal.ts';
import { MEMBER_MUTANTS, V2_WATCH_MUTANTS, WATCH_MUTANTS } from './service.ts';
import { REPLACED_LOG_MUTANT, SILENT_LEADER_MUTANTS } from './silent_leader.ts';
import { SIZE_MUTANTS } from './size.ts';
import { SLEEP_MUTANTS } from './sleep.ts';
import { STATE_MUTANTS } from './state.ts';

export const MUTANTS: readonly Mutant[] = [
  ...RAFT_MUTANTS,
  ...STATE_MUTANTS,
  ...SEAL_MUTANTS,
  ...WATCH_MUTANTS,
  ...V2_WATCH_MUTANTS,
  ...MEMBER_MUTANTS,
  ...AGE_MUTANTS,
  ...READ_LEASE_MUTANTS,
  ...REPLICA_MUTANTS,
  ...DEADLINE_MUTANTS,
  ...SIZE_MUTANTS,
  ...SLEEP_MUTANTS,
  ...RECORD_MUTANTS,
  ...COLLECTION_MUTANTS,
  ...SILENT_LEADER_MUTANTS,
  REPLACED_LOG_MUTANT,
];

interface PlacedEdit extends Edit {
  readonly mutant: string;
  readonly start: number;
}

/**
 * The source of a file with all its mutants, each behind a switch, so that one process can test
 * several of them. Null when no mutant concerns the file.
 * @throws InvariantError when an edit no longer matches the source
 */
export function withMutants(file: string, source: string): string | null {
  const edits = MUTANTS.flatMap(({ name, edits }) =>
    edits.filter((edit) => edit.file === file).map((edit) => placed(name, edit, source)),
  );
  if (edits.length === 0) return null;
  edits.sort((a, b) => a.start - b.start);
  let [mutated, end] = ['', 0];
  for (const { mutant, start, find, replace } of edits) {
    assert(start >= end, `${mutant}: another mutant edits the same text of ${file}`);
    mutated += source.slice(end, start) + replace.replaceAll('MUTATED', switchOf(mutant));
    end = start + find.length;
  }
  return mutated + source.slice(end);
}

function placed(mutant: string, edit: Edit, source: string): PlacedEdit {
  const start = source.indexOf(edit.find);
  const isOnce = start >= 0 && source.indexOf(edit.find, start + 1) < 0;
  assert(isOnce, `${mutant}: this does not occur once in ${edit.file}: ${edit.find}`);
  return { ...edit, mutant, start };
}

function switchOf(mutant: string): string {
  return `(globalThis.activeMutants?.has(${JSON.stringify(mutant)}) === true)`;
}

/** Runs the callback, synchronous or asynchronous, with these mutants active. */
export function withActive<T>(names: Iterable<string>, run: () => T): T {
  const shared = globalThis as { activeMutants?: ReadonlySet<string> };
  const before = shared.activeMutants ?? new Set();
  const restore = () => {
    shared.activeMutants = before;
  };
  shared.activeMutants = new Set(names);
  let result: T;
  try {
    result = run();
  } catch (error) {
    restore();
    throw error;
  }
  if (!(result instanceof Promise)) {
    restore();
    return result;
  }
  return result.finally(restore) as T;
}
