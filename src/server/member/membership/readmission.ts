import { inBackground } from '../../../shared/lib/background.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import type { MemberId } from '../../raft/message.ts';
import type { StorageLossError } from '../../raft/storage_loss.ts';
import type { Peer } from '../../settings/member_config.ts';
import { recordedMembers } from '../../state/member_commands.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import type { Sql } from '../../storage/sql.ts';
import type { Durability } from '../../storage/sql_disk.ts';
import { dropTables } from '../../storage/wipe.ts';
import type { JoinEnvironment } from '../bootstrap/join_environment.ts';
import {
  type ClusterIdentity,
  idFromUint64,
  idToUint64,
  loadIdentity,
  OWN_IDENTITY_ROW,
} from '../identity.ts';
import { REMOVED } from '../peers/peer_identity.ts';
import { clearFalseDamage, recordedDamage } from '../platform/database_damage.ts';
import { DEFINITION_ROW, recordName } from '../platform/object_name.ts';
import { newDatabaseId } from '../platform/platform.ts';
import { USAGE_ROW } from '../platform/usage_row.ts';
import { MemberIdSearch } from './find_member_id.ts';
import { FORWARDING_ROW, Forwarding, wasReplaced } from './forwarding.ts';

/**
 * Rows of a member that may not take part: that it was removed, what it has lost, and the identity
 * under which an operator has added it again.
 */
const REMOVED_ROW = 'removed';
const LOST_DATA_ROW = 'lostData';
const ADDED_ROW = 'added';
/** The row with the id of the cluster that has replaced this member's. */
const SUCCESSOR_ROW = 'successor';
/** The row of a new database that holds the identity found before the old one was emptied. */
const IDENTITY_ROW = 'arrival';

/** The row of a removed member that has dropped its tables. */
const EMPTIED_ROW = 'emptied';

/** The minimum interval between queries to the members. */
const RETRY_MS = 1_000;

/**
 * Lets a member back into the cluster. A member that was removed, or has lost data, never takes
 * part again under its id. An operator can add a new member at the same URL, but cannot empty the
 * database there. So, when a peer contacts it, the member asks the other members for the member
 * list. Once the list has its URL under an id that its own rows do not know, it starts with a new
 * database. Until then it keeps its rows, unless a move has replaced it.
 */
export class Readmission {
  readonly forwarding: Forwarding;
  readonly #env: JoinEnvironment;
  #reason: string | null;
  #search: MemberIdSearch | null = null;
  #isSearching = false;
  #searchedMs = Number.NEGATIVE_INFINITY;

  constructor(env: JoinEnvironment) {
    this.#env = env;
    this.forwarding = new Forwarding(env);
    clearFalseDamage(env.meta, env.state);
    this.#reason = recordedReason(env.meta);
  }

  /** Why the member may not take part, or null if it may. */
  get reason(): string | null {
    return this.#reason;
  }

  get isRemoved(): boolean {
    return this.#env.meta.number(REMOVED_ROW) !== null;
  }

  /**
   * Records that a peer reported the removal, so that it also holds after a restart.
   * @param successor the cluster that has replaced this member's, or null
   * @returns why the member may not take part
   */
  recordRemoval(successor: string | null): string {
    const { meta } = this.#env;
    if (successor === null) meta.set(REMOVED_ROW, 1);
    else meta.set(SUCCESSOR_ROW, successor);
    this.#reason = successor === null ? REMOVED : replacedBy(successor);
    return this.#reason;
  }

  /**
   * Records the loss of rows, and restarts the member. The database gets a new id, so that all
   * peers reject the member like one with an emptied database (see peer_identity.ts).
   */
  recordLoss(error: StorageLossError): void {
    const env = this.#env;
    const reason =
      `${error.message}. A file of the database was deleted, or an older copy put back. ` +
      'The member must not vote again: remove it and add it again';
    env.meta.set(LOST_DATA_ROW, reason);
    env.meta.set('databaseId', newDatabaseId());
    this.#reason = reason;
    env.reportFailure(reason);
    inBackground(env.sync().then(() => env.restart(reason)));
  }

  /** A peer has sent a frame to this member, as a leader does to every member, even a new one. */
  frameReceived(): void {
    // The platform layer may have found damage since the member started.
    this.#reason ??= recordedReason(this.#env.meta);
    const nowMs = this.#env.nowMs();
    if (this.#reason === null || this.#isSearching || nowMs < this.#searchedMs + RETRY_MS) return;
    // Its rows may be the only copy of writes that the recovery has lost.
    if (this.#env.meta.text(SUCCESSOR_ROW) !== null) return;
    this.#isSearching = true;
    this.#searchedMs = nowMs;
    inBackground(
      this.#findNewId()
        .catch((error) => this.#env.log('warn', `could not query the members: ${messageOf(error)}`))
        .finally(() => {
          this.#isSearching = false;
        }),
    );
  }

  async #findNewId(): Promise<void> {
    const { settings, meta, state, log } = this.#env;
    const identity = loadIdentity(meta);
    const recorded = recordedMembers(state);
    this.#search ??= new MemberIdSearch(
      settings.self,
      [
        ...this.forwarding.peers,
        ...settings.members,
        ...peersOf(recorded),
        ...(identity?.members ?? []),
      ],
      this.#env,
    );
    const isKnown = (id: MemberId) =>
      recorded.knows(idToUint64(id)) || this.forwarding.wasRemoved(id);
    const isNew = (id: MemberId) => id !== identity?.memberId && !isKnown(id);
    const found = await this.#search.find(isNew);
    if (!('memberId' in found)) return;
    log('info', `added again as ${found.memberId}: starting with a new database`);
    meta.set(ADDED_ROW, JSON.stringify(found));
    await this.#env.sync();
    this.#env.restart('the member starts with a new database');
  }
}

function peersOf({ all }: ReturnType<typeof recordedMembers>): readonly Peer[] {
  return all.flatMap(({ id, name, peerUrls }) =>
    peerUrls.map((url) => ({ name: name || idFromUint64(id), url })),
  );
}

function replacedBy(successor: string): string {
  return (
    `a recovery has replaced the cluster of this member by the cluster ${successor}. The member ` +
    'may have writes that the recovery has lost: edgetcd snapshot --data-dir saves them. To join ' +
    'the new cluster, add the member there, and start it with an empty data directory'
  );
}

/** Why the member may not take part, or null. */
export function recordedReason(meta: MetaTable): string | null {
  const successor = meta.text(SUCCESSOR_ROW);
  if (successor !== null) return replacedBy(successor);
  if (meta.number(REMOVED_ROW) !== null) return REMOVED;
  return meta.text(LOST_DATA_ROW) ?? recordedDamage(meta);
}

/**
 * Empties the database of a member that was removed and has been added again. Runs at the start of
 * an instance, before anything reads the database. The same transaction records the new identity.
 */
export function wipeIfReadmitted(sql: Sql, durability: Durability, name: string): void {
  const identity = new MetaTable(sql).text(ADDED_ROW);
  if (identity === null) return;
  durability.transactionSync(() => wipe(sql, name, []).set(IDENTITY_ROW, identity));
}

/**
 * Whether a move has replaced the member, which still has its log and its state. Any other removed
 * member keeps them, because the operator may want to rescue them.
 */
export function hasDataToDrop(meta: MetaTable): boolean {
  return wasReplaced(meta) && meta.number(EMPTIED_ROW) === null;
}

/** The platform would bill the data of a replaced member forever. Runs like `wipeIfReadmitted`. */
export function wipeIfRemoved(sql: Sql, durability: Durability, name: string): void {
  if (!hasDataToDrop(new MetaTable(sql))) return;
  durability.transactionSync(() => {
    const meta = wipe(sql, name, [FORWARDING_ROW, OWN_IDENTITY_ROW]);
    for (const row of [REMOVED_ROW, EMPTIED_ROW]) meta.set(row, 1);
  });
}

/** Drops all tables. The platform bills the object whichever member it is, so its usage stays. */
function wipe(sql: Sql, name: string, keptTexts: readonly string[]): MetaTable {
  const old = new MetaTable(sql);
  const rows = [USAGE_ROW, DEFINITION_ROW, ...keptTexts].map(
    (row) => [row, old.text(row)] as const,
  );
  dropTables(sql);
  const meta = new MetaTable(sql);
  recordName(meta, name);
  for (const [row, text] of rows) if (text !== null) meta.set(row, text);
  return meta;
}

/** Records the identity of a founder whose state was restored. It joins under it. */
export function recordFoundingIdentity(meta: MetaTable, identity: ClusterIdentity): void {
  meta.set(IDENTITY_ROW, JSON.stringify(identity));
}

/** The identity for which this database was created, or null if the member must still find it. */
export function readmittedIdentity(meta: MetaTable): ClusterIdentity | null {
  const text = meta.text(IDENTITY_ROW);
  return text === null ? null : (JSON.parse(text) as ClusterIdentity);
}

/** The id of the cluster that the member has joined, or is about to found or join. */
export function recordedClusterId(meta: MetaTable): string | undefined {
  return (loadIdentity(meta) ?? readmittedIdentity(meta))?.clusterId;
}
