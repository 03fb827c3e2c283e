import type { SqlValue } from '../../server/storage/sql.ts';
import { copyOf, type Key, lengthOf, SqlTable } from './sql_table.ts';

export interface Result {
  readonly columns: readonly string[];
  readonly rows: SqlValue[][];
  readonly rowsRead: number;
  readonly rowsWritten: number;
}

/** The tables of a database. */
export interface Tables {
  readonly nowMs: () => number;
  tableNames(): string[];
  has(name: string): boolean;
  /** @throws Error if there is none of that name */
  table(name: string): SqlTable;
  /** Creates a table; undefined drops it. */
  setTable(name: string, table: SqlTable | undefined): void;
  /** Writes a row; undefined deletes it. */
  write(table: SqlTable, key: Key, value: SqlValue | undefined): void;
}

type Bindings = readonly SqlValue[];

/** A compiled statement. */
export type Statement = (database: Tables, bindings: Bindings) => Result;

/** @throws Error for a statement of a form that the member's storage does not use */
export function compile(query: string): Statement {
  for (const [form, build] of FORMS) {
    const parts = form.exec(query);
    if (parts !== null) return build(parts.slice(1).map((part) => part ?? ''));
  }
  throw new Error(`edgetcd/testing has no such SQL statement: add it to statements.ts: ${query}`);
}

const FORMS: readonly (readonly [RegExp, (parts: readonly string[]) => Statement])[] = [
  [
    /^CREATE TABLE IF NOT EXISTS (\w+) \((\w+) (BLOB|TEXT|INTEGER) PRIMARY KEY, (\w+)[ \w]*\)( WITHOUT ROWID)?$/,
    createTable,
  ],
  [/^DROP TABLE (IF EXISTS )?"?(\w+)"?$/, dropTable],
  [/^INSERT (OR REPLACE )?INTO (\w+) VALUES \(\?, \?\)(?:, \(\?, \?\))*$/, insert],
  [/^UPDATE (\w+) SET (\w+) = \? WHERE (\w+) = \?$/, update],
  [/^DELETE FROM (\w+)( WHERE .+)$/, remove],
  // The other conditions exclude tables of the platform, of which there are none here.
  [
    /^SELECT name FROM sqlite_(?:master|schema) WHERE type = 'table'(?: AND name = '(\w+)')?/,
    listTables,
  ],
  [/^SELECT unixepoch\('subsec'\)$/, readClock],
  [/^SELECT count\(\*\), max\(k\) FROM \(SELECT k FROM (\w+)(.+) ORDER BY k LIMIT \?\)$/, count],
  [/^SELECT k, iif\(length\(v\) <= \?, v, NULL\) (FROM .+)$/, selectShortValues],
  [/^SELECT iif\((.+), k, NULL\), iif\(\1, v, NULL\) (FROM .+)$/, selectShortRows],
  [/^SELECT (.+?) FROM (\w+)( WHERE .+?)?( ORDER BY \w+)?( DESC)?( LIMIT (?:\?|1))?$/, select],
];

function createTable([name = '', key = '', type = '', value = '']: readonly string[]): Statement {
  return (database) => {
    if (!database.has(name)) database.setTable(name, new SqlTable(key, type, value));
    return written(0);
  };
}

function dropTable([ifExists, name = '']: readonly string[]): Statement {
  return (database) => {
    if (!ifExists) database.table(name);
    database.setTable(name, undefined);
    return written(0);
  };
}

function insert([orReplace, name = '']: readonly string[]): Statement {
  return (database, bindings) => {
    const table = database.table(name);
    for (let at = 0; at < bindings.length; at += 2) {
      const key = table.keyOf(bindings[at]);
      if (!orReplace && table.get(key) !== undefined) {
        throw new Error(`UNIQUE constraint failed: ${name}.${table.keyColumn}: SQLITE_CONSTRAINT`);
      }
      database.write(table, key, copyOf(bindings[at + 1] ?? null));
    }
    return written(bindings.length / 2);
  };
}

function update([name = '', column, keyColumn = '']: readonly string[]): Statement {
  const matching = condition(` WHERE ${keyColumn} = ?`);
  return (database, [value = null, ...bindings]) => {
    const table = database.table(name);
    if (column !== table.valueColumn) throw new Error(`cannot update ${name}.${column}`);
    const { keys } = matching(table, bindings);
    for (const key of keys) database.write(table, key, copyOf(value));
    return written(keys.length);
  };
}

function remove([name = '', where = '']: readonly string[]): Statement {
  const matching = condition(where);
  return (database, bindings) => {
    const table = database.table(name);
    const { keys } = matching(table, bindings);
    for (const key of keys) database.write(table, key, undefined);
    return written(keys.length);
  };
}

function listTables([only]: readonly string[]): Statement {
  return (database) =>
    found(
      ['name'],
      database
        .tableNames()
        .filter((name) => name === (only || name))
        .map((name) => [name]),
    );
}

function readClock(): Statement {
  return (database) => ({ ...found(['seconds'], [[database.nowMs() / 1000]]), rowsRead: 0 });
}

function select(parts: readonly string[]): Statement {
  const [list = '', name = '', where = '', , isDown, limitText] = parts;
  const columns = list.split(/, (?=[a-z])/);
  const matching = condition(where);
  return (database, bindings) => {
    const table = database.table(name);
    const { keys, rest } = matching(table, bindings);
    if (list === 'count(*)') return { ...found(columns, [[keys.length]]), rowsRead: keys.length };
    const limit = limitText === ' LIMIT ?' ? Number(rest[0]) : limitText ? 1 : keys.length;
    const chosen = isDown ? keys.reverse() : keys;
    const rows = chosen.slice(0, limit).map((key) => columns.map((each) => cell(table, each, key)));
    return found(columns, rows);
  };
}

/** A value that is longer than the first binding is NULL. */
function selectShortValues([from]: readonly string[]): Statement {
  const whole = compile(`SELECT k, v ${from}`);
  return (database, [bytesMax, ...bindings]) => {
    const result = whole(database, bindings);
    const short = (value: SqlValue) => (lengthOf(value) <= Number(bytesMax) ? value : null);
    return {
      ...result,
      rows: result.rows.map(([key = null, value = null]) => [key, short(value)]),
    };
  };
}

/** A row that is longer than the first binding has NULL in both columns. */
function selectShortRows([, from]: readonly string[]): Statement {
  const whole = compile(`SELECT k, v ${from}`);
  return (database, [bytesMax, , ...bindings]) => {
    const result = whole(database, bindings);
    const isShort = ([key = null, value = null]: SqlValue[]) =>
      lengthOf(key) + lengthOf(value) <= Number(bytesMax);
    return { ...result, rows: result.rows.map((row) => (isShort(row) ? row : [null, null])) };
  };
}

function count([name = '', where = '']: readonly string[]): Statement {
  const matching = condition(where);
  return (database, bindings) => {
    const table = database.table(name);
    const { keys, rest } = matching(table, bindings);
    const rowsRead = Math.min(keys.length, Number(rest[0]));
    const last = keys[rowsRead - 1];
    const row = [rowsRead, last === undefined ? null : table.column('k', last)];
    return { ...found(['count(*)', 'max(k)'], [row]), rowsRead };
  };
}

function cell(table: SqlTable, column: string, key: Key): SqlValue {
  const [, from, length] = /^substr\(v, (-?\d+)(?:, (\d+))?\)$/.exec(column) ?? [];
  if (from !== undefined) {
    const start = Number(from) > 0 ? Number(from) - 1 : Number(from);
    const value = table.column('v', key) as ArrayBuffer;
    return value.slice(start, length === undefined ? undefined : start + Number(length));
  }
  const measured = /^length\((\w+)\)$/.exec(column)?.[1];
  return measured ? lengthOf(table.column(measured, key)) : table.column(column, key);
}

/** The keys of the matching rows, and the bindings after those of the condition. */
type Condition = (
  table: SqlTable,
  bindings: Bindings,
) => { readonly keys: Key[]; readonly rest: Bindings };

const otherNames: Condition = (table, names) => {
  const kept = names.map((name) => table.keyOf(name));
  return { keys: table.keys({}).filter((key) => !kept.includes(key)), rest: [] };
};

/** Compiles a condition on the primary key. */
function condition(where: string): Condition {
  if (where === '') return (table, rest) => ({ keys: table.keys({}), rest });
  if (where.endsWith(IS_SHORT)) return shortValues(condition(where.slice(0, -IS_SHORT.length)));
  if (/^ WHERE k IN \((\?, )*\?\)$/.test(where)) return keysAmong;
  if (/^ WHERE name NOT IN \((\?, )*\?\)$/.test(where)) return otherNames;
  const [, column, operator, upper] =
    /^ WHERE (\w+) (=|>=|<=) \?( AND \1 < \?)?$/.exec(where) ?? [];
  if (column === undefined) throw new Error(`edgetcd/testing has no such SQL condition:${where}`);
  return (table, [first, second, ...others]) => {
    if (column !== table.keyColumn) throw new Error(`no such key: ${column}: SQLITE_ERROR`);
    const key = table.keyOf(first);
    const rest = upper || second === undefined ? others : [second, ...others];
    if (operator === '=') return { keys: table.get(key) === undefined ? [] : [key], rest };
    if (operator === '<=') return { keys: table.keys({ last: key }), rest };
    const bounds = upper ? { start: key, end: table.keyOf(second) } : { start: key };
    return { keys: table.keys(bounds), rest };
  };
}

const IS_SHORT = ' AND length(v) <= ?';

/** Those of the matching rows whose value is no longer than the last binding. */
function shortValues(matching: Condition): Condition {
  return (table, bindings) => {
    const { keys } = matching(table, bindings.slice(0, -1));
    const isShort = (key: Key) => lengthOf(table.get(key) ?? null) <= Number(bindings.at(-1));
    return { keys: keys.filter(isShort), rest: [] };
  };
}

/** Those of the keys in the bindings that exist. */
function keysAmong(table: SqlTable, bindings: Bindings): ReturnType<Condition> {
  // NULL equals nothing.
  const keys = new Set(bindings.filter((each) => each !== null).map((each) => table.keyOf(each)));
  return { keys: [...keys].filter((key) => table.get(key) !== undefined), rest: [] };
}

function found(columns: readonly string[], rows: SqlValue[][]): Result {
  return { columns, rows, rowsRead: rows.length, rowsWritten: 0 };
}

function written(rowsWritten: number): Result {
  return { columns: [], rows: [], rowsRead: 0, rowsWritten };
}
