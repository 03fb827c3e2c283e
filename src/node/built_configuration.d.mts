export function builtConfiguration(toml: string, dist: string): string;
