import type { InitialAuth } from '../../shared/api/clusters/definition.ts';
import { EtcdError } from '../../shared/api/errors/error.ts';
import type { Command } from '../../shared/api/gen/command_pb.ts';
import { FEATURE_LEVEL } from '../../shared/config/features.ts';
import { assert } from '../../shared/lib/assert.ts';
import { initialAuthCommands } from './auth/initial_auth.ts';
import { evaluate } from './commands.ts';
import { versionCommand } from './level_change.ts';
import { type MemberInfo, MemberTable } from './member_table.ts';
import { encodeMeta, META_KEY, readMeta } from './meta.ts';
import type { SnapshotPlace } from './snapshot.ts';
import { GuardedStore } from './store/guarded_store.ts';
import { Store } from './store/store.ts';
import type { TableStore } from './store/table_store.ts';
import { UndoLog } from './store/undo_log.ts';

type Request = Command['request'];

/** A change of members or voters, which also changes the core's configuration. */
export type MembershipChange = Extract<
  Request,
  { case: 'memberAdd' | 'memberRemove' | 'memberPromote' }
>;

export function isMembershipChange(request: Request): request is MembershipChange {
  const { case: name } = request;
  return name === 'memberAdd' || name === 'memberRemove' || name === 'memberPromote';
}

/** Whether the command may change a member or its attributes. */
export function touchesMembers(request: Request): boolean {
  const { case: name } = request;
  return name === 'memberPublish' || name === 'memberUpdate' || isMembershipChange(request);
}

/** Tries the change and rolls it back. Null: it may be proposed. */
export function membershipError(parts: Store, request: Request): EtcdError | null {
  assert(parts.undoLog.length === 0, 'a change is tried inside a command');
  try {
    evaluate(parts, request);
    if (request.case === 'memberAdd') parts.members.checkAdded(request.value);
    return null;
  } catch (error) {
    if (error instanceof EtcdError) return error;
    throw error;
  } finally {
    parts.rollback();
  }
}

/** The members in the rows, for a member that no longer runs a state machine. */
export function recordedMembers(store: TableStore): Pick<MemberTable, 'all' | 'knows'> {
  return new MemberTable(store, new UndoLog(), 0);
}

/**
 * Writes the first rows of a new cluster, before any entry: its members, and its roles and users if
 * authentication is enabled from the start. A lone founder also knows the versions that all members
 * support, so no leader has to propose them. A member that joins later starts without rows, and
 * receives them with a snapshot.
 *
 * The rows of a backup may be there already. It keeps its users if it ever had authentication.
 */
export function writeInitialState(
  store: TableStore,
  { index, term }: SnapshotPlace,
  members: readonly MemberInfo[],
  auth: InitialAuth | null = null,
  featureLevel = FEATURE_LEVEL,
): void {
  const guarded = new GuardedStore(store);
  const meta = readMeta(guarded);
  assert(meta.appliedIndex === 0, 'a state that has begun begins anew');
  const parts = new Store(guarded, meta);
  for (const member of members) parts.members.begin(member);
  if (auth !== null && !parts.auth.everEnabled) enableInitialAuth(parts, auth);
  if (members.length === 1) evaluate(parts, versionCommand({ featureLevel }));
  parts.commit();
  parts.flush();
  const value = encodeMeta({ ...meta, appliedIndex: index, appliedTerm: term });
  guarded.put('meta', [{ key: META_KEY, value }]);
}

/** A backup without authentication may have some of these roles and users, which then stay. */
function enableInitialAuth(parts: Store, auth: InitialAuth): void {
  for (const request of initialAuthCommands(auth)) {
    if (request.case === 'authRoleAdd' && parts.auth.role(request.value.name)) continue;
    if (request.case === 'authUserAdd' && parts.auth.user(request.value.name)) continue;
    evaluate(parts, request);
  }
}
