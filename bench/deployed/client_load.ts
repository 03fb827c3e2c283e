import { fetchWith } from '../../src/cli/http_fetch.ts';
import { Etcd } from '../../src/client/index.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { intBetween, seededPrng } from '../../src/shared/lib/prng.ts';
import { Latencies } from '../latencies.ts';
import { type LoadGenerator, sharesOf } from '../load.ts';
import { encodedKey } from '../requests.ts';
import type { System } from '../system.ts';

const ROOT = { username: 'root', password: 'root' };
const USER = { username: 'bench', password: 'bench' };

/** The platform's fetch would take more of the machine than the servers. */
const fetch = fetchWith({ endpoints: [] });

/** Requires a login at these systems while the work runs, and gives it their load generator. */
export async function withLogin<T>(
  systems: readonly System[],
  work: (generator: LoadGenerator) => Promise<T>,
): Promise<T> {
  const clients = new Map<string, Etcd>();
  for (const { members } of systems) {
    await enableAuth(must(members[0], 'a system has a member').url);
    for (const { url } of members) {
      const etcd = new Etcd({ endpoints: [url], auth: USER, fetch });
      await etcd.get('bench');
      clients.set(url, etcd);
    }
  }
  const result = await work(generatorOf(clients));
  for (const etcd of clients.values()) etcd.close();
  for (const { members } of systems) {
    using etcd = new Etcd({ endpoints: members.map(({ url }) => url), auth: ROOT });
    await etcd.auth.disable();
  }
  return result;
}

async function enableAuth(url: string): Promise<void> {
  using etcd = new Etcd({ endpoints: [url] });
  for (const { username: name, password } of [ROOT, USER]) {
    await etcd.call('/v3/auth/role/add', { name });
    await etcd.call('/v3/auth/user/add', { name, password });
    await etcd.call('/v3/auth/user/grant', { user: name, role: name });
  }
  await etcd.auth.role(USER.username).grant('Readwrite', { prefix: 'bench' });
  await etcd.auth.enable();
}

function generatorOf(clients: ReadonlyMap<string, Etcd>): LoadGenerator {
  const run: LoadGenerator['run'] = async (spec, signal) => {
    const prng = seededPrng(1);
    const value = 'x'.repeat(spec.valueBytes);
    const tally = { requests: 0, errors: 0, latencies: new Latencies() };
    const startMs = performance.now();
    const loop = async (etcd: Etcd) => {
      while (!signal.aborted && performance.now() < startMs + 1_000 * spec.seconds) {
        const key = atob(encodedKey(intBetween(prng, 1, spec.keys)));
        const sentMs = performance.now();
        const call =
          spec.kind === 'put'
            ? etcd.put(key, value)
            : etcd.get(key).serializable(spec.kind === 'ser');
        await call.then(
          () => tally.requests++,
          () => tally.errors++,
        );
        tally.latencies.record(1_000 * (performance.now() - sentMs));
      }
    };
    const loops = sharesOf(spec).flatMap(({ url, connections }) =>
      Array.from({ length: connections }, () => loop(must(clients.get(url), 'it has logged in'))),
    );
    await Promise.all(loops);
    signal.throwIfAborted();
    return { ...tally, perSecond: (1_000 * tally.requests) / (performance.now() - startMs) };
  };
  return { name: 'edgetcd/client', run };
}
