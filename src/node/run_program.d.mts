import type { SpawnOptions } from 'node:child_process';

export function runProgram(
  program: string,
  args: readonly string[],
  options?: SpawnOptions & { onMessage?: ((message: unknown) => void) | undefined },
): Promise<number>;

export function runWithNode(node: string, args: readonly string[]): Promise<number>;
