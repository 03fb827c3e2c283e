import { type RunOptions, runHere } from '../support/cli/run.ts';
import type { Ran } from './etcdctl.ts';

/** Runs a command of `edgetcd` in this process, against this endpoint. */
export function runEdgetcd(
  endpoint: string | null,
  args: readonly string[],
  options: RunOptions = {},
): Promise<Ran> {
  const target = endpoint === null ? {} : { ETCDCTL_ENDPOINTS: endpoint.replace('http://', '') };
  return runHere(args, { ...options, environment: { ...target, ...options.environment } });
}
