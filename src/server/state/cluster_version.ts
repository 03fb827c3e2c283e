import { ETCD_MINOR_VERSION } from '../../shared/config/etcd_version.ts';
import {
  FEATURE_LEVEL,
  type Feature,
  isEnabled,
  levelBefore,
} from '../../shared/config/features.ts';
import { assert } from '../../shared/lib/assert.ts';
import { BinaryReader } from '../../shared/lib/binary.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import { BufferedTable } from './store/buffered_table.ts';
import type { RowCodec } from './store/row_codec.ts';
import type { TableStore } from './store/table_store.ts';
import type { UndoLog } from './store/undo_log.ts';

/** The version that the members have agreed on. */
export interface VersionInfo {
  /** Such as `3.5.0`: every member supports this release. Null until a leader has proposed one. */
  readonly version: string | null;
  /** The version to which an operator wants to downgrade, or null. */
  readonly downgradeTarget: string | null;
  /** Every member knows the features up to this level: see config/features.ts. */
  readonly featureLevel: number;
  /** The level to which a downgrade returns, if the cluster has skipped a release. */
  readonly formerLevel?: number | undefined;
}

const KEY = utf8('version');
const NOTHING: VersionInfo = { version: null, downgradeTarget: null, featureLevel: 0 };

const VERSION_CODEC: RowCodec<VersionInfo> = {
  write: (writer, { version, downgradeTarget, featureLevel, formerLevel }) => {
    writer.text(version ?? '').text(downgradeTarget ?? '');
    // Releases of level 0 write no level, and members compare the hashes of their rows.
    if (featureLevel > 0) writer.varint(featureLevel);
    if (formerLevel !== undefined) writer.varint(formerLevel);
  },
  decode: (_key, row) => {
    const reader = new BinaryReader(row);
    const [version, target] = [reader.text(), reader.text()];
    const featureLevel = reader.done ? 0 : reader.varint();
    const formerLevel = reader.done ? undefined : reader.varint();
    return { version: version || null, downgradeTarget: target || null, featureLevel, formerLevel };
  },
  sizeOf: () => 64,
};

export class ClusterVersion {
  readonly table: BufferedTable<VersionInfo>;
  readonly #undoLog: UndoLog;
  /** The current value, because most commands need it; null: it must be read again. */
  #info: VersionInfo | null = null;

  constructor(store: TableStore, undoLog: UndoLog) {
    this.#undoLog = undoLog;
    this.table = new BufferedTable(store, 'version', VERSION_CODEC, undoLog);
    checkLevel(this.info.featureLevel);
  }

  get info(): VersionInfo {
    this.#info ??= this.table.get(KEY) ?? NOTHING;
    return this.#info;
  }

  /** Whether all members know the feature, so that this one may use it. */
  supports(feature: Feature): boolean {
    return isEnabled(feature, this.info.featureLevel);
  }

  /** Only for level_change.ts, which keeps the other tables in step. */
  change(change: Partial<VersionInfo>): void {
    const forget = () => {
      this.#info = null;
    };
    const before = this.table.get(KEY);
    this.table.set(KEY, { ...(before ?? NOTHING), ...change }, before);
    this.#undoLog.record(forget);
    forget();
  }
}

/** The level in these rows, which may be those of a later release. */
export function storedLevel(store: TableStore): number {
  const row = store.get('version', KEY);
  return row ? levelInRow(row) : 0;
}

export function levelInRow(row: Uint8Array): number {
  return VERSION_CODEC.decode(KEY, row).featureLevel;
}

/** The level to which a downgrade lowers the cluster. */
export function downgradedLevel({ featureLevel, formerLevel }: VersionInfo): number {
  return formerLevel ?? levelBefore(featureLevel);
}

/** The cluster version for clients: the release of etcd whose API every member serves. */
export function reportedVersion({ version, featureLevel }: VersionInfo): string | null {
  return isEnabled('etcd37', featureLevel) ? ETCD_MINOR_VERSION : version;
}

/** A member that applies commands like an earlier release would get another state. */
export function checkLevel(level: number): void {
  const cause = `the cluster uses features of a later release (level ${level})`;
  assert(level <= FEATURE_LEVEL, `${cause}: upgrade this member, which knows ${FEATURE_LEVEL}`);
}

/** Compares major and minor numbers: negative, zero or positive. */
export function compareVersions(a: string, b: string): number {
  const [majorA = 0, minorA = 0] = a.split('.').map(Number);
  const [majorB = 0, minorB = 0] = b.split('.').map(Number);
  return majorA - majorB || minorA - minorB;
}
