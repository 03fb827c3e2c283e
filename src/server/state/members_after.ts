import { execute } from './commands.ts';
import { type CommittedEntry, decodeEntry, isStaleTerm } from './entry.ts';
import { touchesMembers } from './member_commands.ts';
import type { Membership } from './member_table.ts';
import { readMeta } from './meta.ts';
import { GuardedStore } from './store/guarded_store.ts';
import { Store } from './store/store.ts';
import type { TableStore } from './store/table_store.ts';

/**
 * The members after the entries that follow the rows. It writes nothing, and skips all other
 * commands, so it also works at a member that cannot apply its log.
 */
export function membersAfter(
  store: TableStore,
  entriesAfter: (index: number) => Iterable<CommittedEntry>,
): Membership {
  const guarded = new GuardedStore(store);
  const meta = readMeta(guarded);
  const parts = new Store(guarded, meta);
  for (const { index, term, data, confChange = false } of entriesAfter(meta.appliedIndex)) {
    const command = decodeEntry(data, '', parts.version);
    if (command === null || !touchesMembers(command.request)) continue;
    if (isStaleTerm(command, term, confChange, parts.version)) continue;
    guarded.budget.renew();
    // The proposer has checked the caller, whose user may be in a skipped entry.
    const outcome = execute(parts, command.request, undefined, index);
    if (confChange && !outcome?.error) parts.members.confIndex = index;
  }
  return parts.members;
}
