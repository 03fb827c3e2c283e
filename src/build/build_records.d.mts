export function buildRecords(dist: string): Promise<void>;
