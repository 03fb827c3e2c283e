import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { MalformedError } from '../../../shared/lib/binary.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { decodeVersion } from '../../state/mvcc/version_codec.ts';
import type { TableStore } from '../../state/store/table_store.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import type { Sql } from '../../storage/sql.ts';

const DAMAGED = 'damaged';

/** Whether an earlier instance still has the database open, so a later start may succeed. */
export function isDatabaseLocked(error: unknown): boolean {
  return messageOf(error).endsWith('SQLITE_BUSY');
}

/** Stops the member after a read has found the failure. @returns the error for that client */
export function stopMember(
  node: { guard(work: () => void): void } | null,
  error: unknown,
): EtcdError {
  node?.guard(() => {
    throw error;
  });
  return new EtcdError(Code.unavailable, "etcdserver: the member's database has failed");
}

/**
 * Records that rows of the database differ from what was written. Later instances would read the
 * same rows and stop again. The record becomes durable together with the writes of the failed turn,
 * so no instance runs on a partial change.
 * @returns why the member stops serving, or null if the error does not show damage
 */
export function recordDamage(sql: Sql, error: Error): string | null {
  if (!(error instanceof MalformedError)) return null;
  const reason =
    `the member's database is damaged (${error.message}): remove the member and add it again; ` +
    'a cluster of one needs a restore';
  try {
    new MetaTable(sql).set(DAMAGED, reason);
    return reason;
  } catch {
    // SQLite fails as well, so only a new instance can find out what is left.
    return null;
  }
}

/** The damage that an earlier instance has recorded, or null. */
export function recordedDamage(meta: MetaTable): string | null {
  return meta.text(DAMAGED);
}

/**
 * Earlier releases imported the mark of etcd's --bump-revision as the empty key, and recorded
 * damage when they read it. No row was changed then, so the member may start again. Their record
 * has only a text, which must name the revision of that key.
 */
export function clearFalseDamage(meta: MetaTable, state: TableStore): void {
  const place = /has no row for revision (\d+)\.0\)/.exec(recordedDamage(meta) ?? '');
  const mark = place && state.get('kv', EMPTY_BYTES);
  if (mark && decodeVersion(EMPTY_BYTES, mark).modRevision === Number(place[1])) {
    meta.set(DAMAGED, null);
  }
}
