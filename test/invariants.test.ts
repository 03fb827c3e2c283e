import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';

/** docs/internals/invariants.md defines the codes that comments, assertions and checkers cite. */

const root = fileURLToPath(new URL('..', import.meta.url));
const rows = readFileSync(join(root, 'docs/internals/invariants.md'), 'utf8').matchAll(
  /^\| ([A-Z]\d+) \|/gm,
);
const defined = [...rows].map(([, code = '']) => code);

/** Codes inside of comments and strings; a type parameter or a register has no such place. */
function cited(folder: string): string[] {
  return sourcesIn(folder)
    .flatMap((source) => [...source.matchAll(/'([A-Z]\d+)'|'([A-Z]\d+): |\(([A-Z]\d+)\)/g)])
    .map(([, checked, asserted, noted]) => checked ?? asserted ?? noted ?? '');
}

function sourcesIn(folder: string, suffix = '.ts'): string[] {
  return readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith(suffix))
    .map((name) => readFileSync(join(root, folder, name), 'utf8'));
}

describe('docs/internals/invariants.md', () => {
  it('defines each code once', () => {
    expect(defined.length).toBe(new Set(defined).size);
  });

  it('defines only codes that a search finds in a test or a checker', () => {
    const checks = [
      ...['test/sim', 'test/system', 'test/scenarios', 'test/history_model'].flatMap((folder) =>
        sourcesIn(folder),
      ),
      ...sourcesIn('src/server/raft', '.test.ts'),
    ];
    const found = new Set(checks.flatMap((source) => source.match(/\b[A-Z]\d+\b/g) ?? []));
    expect(defined.filter((code) => !found.has(code))).toEqual([]);
  });

  it('defines every cited code', () => {
    const codes = new Set(
      [
        'src/server/raft',
        'src/server/watch',
        'test/sim',
        'test/support/raft',
        'test/support/watch',
      ].flatMap(cited),
    );
    expect(codes.size).toBeGreaterThan(0);
    expect([...codes].filter((code) => !defined.includes(code)).sort()).toEqual([]);
  });
});
