import { assert } from '../../src/shared/lib/assert.ts';
import type { MemberName } from './shared_isolate.ts';

/** When the current instance of the member started, in seconds since 1970. */
export async function startOf(url: string, member: MemberName): Promise<number> {
  const response = await fetch(`${url}/metrics`, { headers: { 'x-etcd-endpoint': member } });
  const value = /^process_start_time_seconds (\S+)$/m.exec(await response.text())?.[1];
  assert(value !== undefined, `${member} has no metrics: ${response.status}`);
  return Number(value);
}
