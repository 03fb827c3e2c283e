import type { Etcd, EtcdOptions } from '../../../src/client/index.ts';
import { collection, type Records, records } from '../../../src/client/records/index.ts';
import { releaseOf, type Site } from '../testing/site.ts';
import { SlowSite } from '../testing/slow_site.ts';

export const release = await releaseOf();

export interface User {
  email?: string;
  town?: string;
  visits?: number;
  note?: string;
  until?: number;
}
export const bare = collection<User>('users').expiresAt((user) => user.until);
export const users = bare.unique('email', (user) => user.email).index('town', (user) => user.town);
export const ANN = { email: 'ann', town: 'Mainz' };
export const visit = (old: User | null) => ({ ...old, visits: (old?.visits ?? 0) + 1 });
export const times = <T>(length: number, work: (i: number) => T) =>
  Promise.all(Array.from({ length }, (_, i) => work(i)));
export const idsOf = ({ records }: { records: { id: string }[] }) => records.map(({ id }) => id);
export const taken = (index: string | null) => ({ name: 'EtcdTakenError', index, outcome: 'none' });

interface Rig {
  readonly slow: SlowSite;
  readonly etcd: Etcd;
  readonly db: Records;
  /** @param before runs before each call, with its body */
  client(options?: EtcdOptions, before?: (body: string) => unknown): Etcd;
  callsOf(work: () => Promise<unknown>): Promise<number>;
}

/** A test on one member, in virtual time. */
export const rigged =
  (test: (rig: Rig) => Promise<void>, variables = {}) =>
  () =>
    SlowSite.run(release, { members: 1, variables }, (slow) => {
      let calls = 0;
      const client: Rig['client'] = (options, before) => {
        const fetch: Site['binding']['fetch'] = async (url, init) => {
          calls++;
          await before?.(`${init?.body}`);
          return slow.site.binding.fetch(url, init);
        };
        return slow.site.client({ ...options, binding: { fetch } });
      };
      const callsOf: Rig['callsOf'] = async (work) => {
        calls = 0;
        await work();
        return calls;
      };
      const etcd = client();
      return test({ slow, etcd, db: records(etcd), client, callsOf });
    });
