/**
 * Converts rows of one version to the next. The table may be larger than memory, and the member may
 * stop at any moment, so the work is split into steps of a few hundred rows.
 */
export interface Migration<Database> {
  /** The version that the migration produces from the previous one. */
  readonly to: number;
  /**
   * Runs one step. The step and the record of its position are one transaction.
   * @param place where the previous step ended; null for the first one
   * @returns the position for the next step; null when all rows have the new version
   */
  step(database: Database, place: string | null): string | null;
}

/** The version of some rows and the position of their migration, stored beside the rows. */
export interface VersionRecord {
  read(): { readonly version: number; readonly place: string | null };
  write(version: number, place: string | null): void;
}

/** Rows with the migrations from older versions to the current one. */
export interface Versioned<Database> {
  readonly database: Database;
  readonly record: VersionRecord;
  readonly current: number;
  readonly migrations: readonly Migration<Database>[];
}

/** Whether rows of that version are current or can be migrated. */
export function isReachable(
  version: number,
  { current, migrations }: Pick<Versioned<never>, 'current' | 'migrations'>,
): boolean {
  for (let to = version + 1; to <= current; to++) {
    if (!migrations.some((migration) => migration.to === to)) return false;
  }
  return version <= current;
}

/**
 * Runs one migration step. The caller repeats it, each time in a transaction of its own, until it
 * returns false: then the rows have the current version.
 */
export function migrateStep<Database>(versioned: Versioned<Database>): boolean {
  const { database, record, current, migrations } = versioned;
  const { version, place } = record.read();
  const migration = migrations.find(({ to }) => to === version + 1);
  if (migration === undefined || version >= current) return false;
  const next = migration.step(database, place);
  record.write(next === null ? migration.to : version, next);
  return true;
}
