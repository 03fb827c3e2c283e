import { expect } from 'vitest';
import type { Etcd, EtcdOptions } from '../../../src/client/index.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { releaseOf } from './site.ts';
import { type SlowOptions, SlowSite } from './slow_site.ts';

/** The longest stall in a report from production. */
export const STALL_MS = 24_000;
const release = await releaseOf();

export const run = (options: SlowOptions, program: (slow: SlowSite) => Promise<void>) =>
  SlowSite.run(release, options, program);

export function putsAndGets(etcd: Etcd) {
  return async (i: number): Promise<void> => {
    if (i % 2 === 0) await etcd.put('key', `${i}`);
    else expect(await etcd.get('key').string()).toBe(`${i - 1}`);
  };
}

/** A client, and the members of its cluster with the leader first. */
export async function founded(slow: SlowSite, options: EtcdOptions = {}) {
  const etcd = slow.site.client(options);
  await etcd.put('key', 'first');
  await slow.sleep(2_000);
  const prefix = options.cluster ? `clusters/${options.cluster}/` : '';
  const members = (await slow.roles(etcd)).map((name) => prefix + name);
  await slow.gapMs(1_000, putsAndGets(etcd));
  return { etcd, members, leader: must(members[0], 'a leader') };
}
