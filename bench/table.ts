export type Row = readonly string[];

export function whole(value: number): string {
  return String(Math.round(value));
}

export function fixed(value: number | null | undefined, digits: number): string {
  return value === null || value === undefined ? '-' : value.toFixed(digits);
}

/** Columns as wide as their widest cell, with numbers aligned to the right. */
export function renderRows(rows: readonly Row[]): string {
  const widths = (rows[0] ?? []).map((_, i) =>
    Math.max(...rows.map((row) => (row[i] ?? '').length)),
  );
  return rows
    .map((row) => row.map((cell, i) => cell.padStart(widths[i] ?? 0)).join('  '))
    .join('\n');
}

export function renderMarkdown(heading: Row, rows: readonly Row[]): string {
  const all = [heading, heading.map(() => '---'), ...rows];
  return all.map((row) => `| ${row.join(' | ')} |`).join('\n');
}
