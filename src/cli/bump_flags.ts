import { intIn } from '../node/common/flag_values.ts';
import { RESTORED_REVISION_MAX } from '../shared/config/restore.ts';
import type { CommandLine } from '../shared/lib/command.ts';
import type { Flag } from '../shared/lib/flags.ts';

/** The flags by which etcd's restore raises the revision. */
export const BUMP_FLAGS: readonly Flag[] = [
  {
    flag: 'bump-revision',
    value: '<count>',
    meaning: 'Raise the revision of the file by so much; with --mark-compacted',
    fallback: '0',
  },
  {
    flag: 'mark-compacted',
    meaning: 'Fail watches and reads at revisions from before the restore',
  },
];

export function bumpRevisionOf(line: CommandLine): number {
  const bumpRevision = line.value('bump-revision', (text) => intIn(text, 0, RESTORED_REVISION_MAX));
  // Without the mark, a watch from a higher revision would wait for events that are lost.
  if (bumpRevision > 0 !== line.isOn('mark-compacted')) {
    line.refuse('--mark-compacted is required with a --bump-revision above 0, and only then');
  }
  return bumpRevision;
}
