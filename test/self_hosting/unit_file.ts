import { assert } from '../../src/shared/lib/assert.ts';

/** The sections of a unit. Each has its directives in order, and a directive may be repeated. */
export type Unit = ReadonlyMap<string, readonly (readonly [directive: string, value: string])[]>;

/** Reads a systemd unit. @throws on lines that systemd would reject */
export function readUnit(text: string): Unit {
  const sections = new Map<string, (readonly [string, string])[]>();
  let current: (readonly [string, string])[] | null = null;
  for (const line of meaningful(text)) {
    const section = /^\[(\w+)\]$/.exec(line)?.[1];
    if (section !== undefined) {
      assert(!sections.has(section), `[${section}] is there twice`);
      current = [];
      sections.set(section, current);
      continue;
    }
    const [, directive, value] = /^([A-Z]\w*)=(.*)$/.exec(line) ?? [];
    assert(directive !== undefined && value !== undefined, `no directive: ${line}`);
    assert(current !== null, `outside of all sections: ${line}`);
    current.push([directive, value]);
  }
  return sections;
}

/** The values of a directive. */
export function valuesOf(unit: Unit, section: string, directive: string): string[] {
  return (unit.get(section) ?? []).flatMap(([name, value]) => (name === directive ? [value] : []));
}

/** Reads the file of EnvironmentFile=. @throws on a line that is not an assignment */
export function readEnvironment(text: string): Record<string, string> {
  return Object.fromEntries(meaningful(text).map(assignment));
}

/**
 * The variables of Environment=: several assignments per line, with `%T` for the temporary
 * directory.
 */
export function environmentOf(unit: Unit, temporary: string): Record<string, string> {
  const texts = valuesOf(unit, 'Service', 'Environment').flatMap((value) => value.split(' '));
  return Object.fromEntries(texts.map((text) => assignment(text.replaceAll('%T', temporary))));
}

function assignment(text: string): [string, string] {
  const [, name, value] = /^([A-Z_][A-Z\d_]*)=(\S*)$/.exec(text) ?? [];
  assert(name !== undefined && value !== undefined, `no assignment: ${text}`);
  return [name, value];
}

/** The lines without comments and blank lines. */
function meaningful(text: string): string[] {
  return text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !/^[#;]/.test(line));
}
