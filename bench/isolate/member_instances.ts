import { must } from '../../src/shared/lib/assert.ts';
import { sample } from '../rows.ts';
import type { MemberName } from './shared_isolate.ts';

/** A scrape describes one member, and without the header that may be another one each time. */
export async function metricOf(url: string, member: MemberName, name: string): Promise<number> {
  const response = await fetch(`${url}/metrics`, { headers: { 'x-etcd-endpoint': member } });
  return must(sample(await response.text(), name), `${member} has ${name}: ${response.status}`);
}

/** When the current instance of the member started, in seconds since 1970. */
export function startOf(url: string, member: MemberName): Promise<number> {
  return metricOf(url, member, 'process_start_time_seconds');
}
