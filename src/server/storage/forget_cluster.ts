import { type Sql, tableNames } from './sql.ts';

/**
 * Rows of `meta` that do not depend on the cluster. The epoch stays, because it must never fall:
 * peers recognize an older instance by it.
 */
const KEPT = ['schemaVersion', 'release', 'stateGeneration', 'epoch'];

/** Removes the log, the votes and the identities of the member, but not its state. */
export function forgetCluster(sql: Sql, others: readonly string[]): void {
  for (const name of tableNames(sql, 'log_')) sql.run(`DROP TABLE "${name}"`);
  const kept = [...KEPT, ...others];
  const places = kept.map(() => '?').join(', ');
  sql.run(`DELETE FROM meta WHERE name NOT IN (${places})`, ...kept);
}
