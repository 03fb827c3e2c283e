/** An instruction of a Dockerfile, such as `['USER', 'node']`. */
export type Instruction = readonly [name: string, rest: string];

/** A line that is no instruction becomes a name without a rest. */
export function readDockerfile(text: string): Instruction[] {
  const lines = text.replaceAll('\\\n', ' ').split('\n');
  return lines
    .filter((line) => line.trim() !== '' && !line.startsWith('#'))
    .map((line) => {
      const [, name = line, rest = ''] = /^([A-Z]+)\s+(.+)$/.exec(line) ?? [];
      return [name, rest];
    });
}

/** The stage that becomes the image. */
export function lastStage(instructions: readonly Instruction[]): Instruction[] {
  return instructions.slice(instructions.findLastIndex(([name]) => name === 'FROM'));
}

/** What follows the name in each instruction of that name. */
export function argumentsOf(instructions: readonly Instruction[], name: string): string[] {
  return instructions.flatMap(([known, rest]) => (known === name ? [rest] : []));
}

/** The variables that the instructions `ENV` set. */
export function variablesOf(instructions: readonly Instruction[]): Record<string, string> {
  const pairs = argumentsOf(instructions, 'ENV').flatMap((rest) => rest.trim().split(/\s+/));
  return Object.fromEntries(pairs.map((pair) => pair.split('=')));
}
