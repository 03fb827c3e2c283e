import { isEnabled } from '../../../shared/config/features.ts';
import { limits } from '../../../shared/config.ts';
import { MalformedError } from '../../../shared/lib/binary.ts';
import { equalBytes } from '../../../shared/lib/bytes.ts';
import { levelInRow } from '../cluster_version.ts';
import { decodeMeta, encodeMeta, META_KEY } from '../meta.ts';
import type { Row, TableName } from '../store/table_store.ts';
import { packRows, recordsOf } from './history.ts';
import type { HistoryRecord } from './key_version.ts';
import { belongsApart, separatedRow, splitRecord } from './large_values_move.ts';
import { decodeVersion, encodePlace } from './version_codec.ts';

export type TableRows = readonly [TableName, readonly Row[]];

/** Turns the rows of a snapshot, in their order, into those that its receiver keeps. */
export interface RowConverter {
  convert(table: TableName, rows: readonly Row[]): TableRows[];
  /** The rows that follow the last ones. */
  finish(): TableRows[];
}

/** For a reader that needs complete versions. */
export const AS_SENT: RowConverter = { convert: (...rows) => [rows], finish: () => [] };

/**
 * Converts the rows of a snapshot to those that a member stores. A snapshot has a large version
 * completely in both kv and history, where SQLite would give it up to five times the space. Here
 * it goes to the table value, from history, which has every live version.
 *
 * The result is a state of version 3 whose move has ended, so every release that knows the table
 * value can install it.
 */
export class StoredForm implements RowConverter {
  /** Null until the first key. The cluster's version comes before it. */
  #areSeparate: boolean | null;
  #level = 0;
  #meta: Row | null = null;
  /** The records of the last row of history, which later ones may still join. */
  #open: HistoryRecord[] = [];
  #referenceCount = 0;
  #valueCount = 0;

  /** @param isBackup it begins a new cluster, so the feature level of the old one does not count */
  constructor(isBackup = false) {
    this.#areSeparate = isBackup ? true : null;
  }

  convert(table: TableName, rows: readonly Row[]): TableRows[] {
    if (table === 'meta') this.#meta ??= rows.find(({ key }) => equalBytes(key, META_KEY)) ?? null;
    if (table === 'version' && rows[0]) this.#level = levelInRow(rows[0].value);
    if (table !== 'kv' && table !== 'history') return [[table, rows]];
    this.#areSeparate ??= isEnabled('largeValues', this.#level);
    if (!this.#areSeparate) return [[table, rows]];
    return table === 'kv' ? [[table, rows.map((row) => this.#keyRow(row))]] : this.#history(rows);
  }

  finish(): TableRows[] {
    if (!this.#areSeparate) return [];
    if (this.#referenceCount > this.#valueCount) throw new MalformedError('history lacks versions');
    const meta = [separatedRow()];
    if (this.#valueCount > 0 && this.#meta !== null) {
      const value = encodeMeta({ ...decodeMeta(this.#meta.value), hasLargeValues: true });
      meta.push({ key: META_KEY, value });
    }
    return [
      ['history', packRows(this.#open)],
      ['meta', meta],
    ];
  }

  #keyRow(row: Row): Row {
    if (row.key.length + row.value.length < limits.largeVersionBytes) return row;
    const version = decodeVersion(row.key, row.value);
    if (!belongsApart(version)) return row;
    this.#referenceCount++;
    return { key: row.key, value: encodePlace(version) };
  }

  /** What is left of a row may be just too long for SQLite's page, so the rows are packed anew. */
  #history(rows: readonly Row[]): TableRows[] {
    const values: Row[] = [];
    for (const record of rows.flatMap(({ value }) => recordsOf(value))) {
      const split = splitRecord(record);
      if (split !== null) values.push(split.row);
      this.#open.push(split?.record ?? record);
    }
    this.#valueCount += values.length;
    const packed = packRows(this.#open);
    const last = packed.pop();
    this.#open = last ? recordsOf(last.value) : [];
    return [
      ['value', values],
      ['history', packed],
    ];
  }
}
