export function buildProgram(
  root: string,
  outdir: string,
  tools: Readonly<Record<string, string>>,
): Promise<string[]>;
