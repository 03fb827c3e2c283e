import { assert, must } from '../../src/shared/lib/assert.ts';
import { sample } from '../rows.ts';
import type { MemberName } from './shared_isolate.ts';

/**
 * A scrape describes one member, and without the header that may be another one each time.
 * @returns null for a metric of etcd while the member sleeps
 */
export async function metricIfAwake(
  url: string,
  member: MemberName,
  name: string,
): Promise<number | null> {
  const response = await fetch(`${url}/metrics`, { headers: { 'x-etcd-endpoint': member } });
  assert(response.ok, `the scrape of ${member} has the status ${response.status}`);
  return sample(await response.text(), name);
}

export async function metricOf(url: string, member: MemberName, name: string): Promise<number> {
  return must(await metricIfAwake(url, member, name), `${member} has ${name}`);
}

/** When the current instance of the member started, in seconds since 1970. */
export function startOf(url: string, member: MemberName): Promise<number> {
  return metricOf(url, member, 'process_start_time_seconds');
}
