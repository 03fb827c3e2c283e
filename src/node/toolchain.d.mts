export class InstallError extends Error {}
export function currentNode(use?: 'own' | 'tools', version?: string): Promise<string>;
export function installed(
  name: string,
  version: string,
  reason?: string,
  integrity?: string,
): Promise<string>;
export function checkRunsMembers(): void;
