export function buildTesting(outDirectory: string): Promise<void>;
