import fc from 'fast-check';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { cases } from '../../../../test/support/cases.ts';
import { type Done, FaultySite } from '../../../../test/support/gateway/life_cycle.ts';
import { intBetween } from '../../../shared/lib/prng.ts';

/**
 * Several clients use, create and delete the same clusters through several gateways, while calls
 * are late or lost and objects end at any moment. `npm run hunt` continues with other seeds.
 */
const RUNS = cases(20);
const NAMES = ['a', 'b'];
const CLIENTS = 4;
const OPERATIONS = 12;
const RUN_MS_MAX = 3_600_000;

/** A client that uses, creates and deletes clusters. */
async function live(here: FaultySite, client: number): Promise<void> {
  for (let i = 0; i < OPERATIONS; i++) {
    const { prng } = here;
    const cluster = NAMES[intBetween(prng, 0, NAMES.length - 1)] as string;
    const choice = prng.next();
    const kind =
      choice < 0.5 ? 'put' : choice < 0.65 ? 'read' : choice < 0.85 ? 'create' : 'delete';
    await here.run({ kind, cluster, key: `${client}/${i}` });
    if (prng.next() < 0.5) await here.sleep(intBetween(prng, 1, 2_000));
  }
}

// The meter then saves every sample, of which none may follow a deletion.
beforeAll(() => void vi.spyOn(Math, 'random').mockReturnValue(0));
afterAll(() => vi.restoreAllMocks());

const succeeded = ({ status }: Done): boolean => status >= 200 && status < 300;

/** Each id that a name had, with the requests in which clients saw it. */
function generationsOf(done: readonly Done[]): Map<string, Done[]> {
  const generations = new Map<string, Done[]>();
  for (const each of done) {
    if (each.id === null) continue;
    generations.set(each.id, [...(generations.get(each.id) ?? []), each]);
  }
  return generations;
}

function checkHistory(cluster: string, done: readonly Done[], lastId: string | null): void {
  const generations = generationsOf(done);
  const creations = done.filter(({ kind }) => kind === 'create');
  const deletions = done.filter(({ kind }) => kind === 'delete');
  expect(
    generations.size,
    `${cluster}: only requests that create revive a name`,
  ).toBeLessThanOrEqual(1 + creations.length);
  const created = creations.filter(succeeded).map(({ text }) => JSON.parse(text).created as string);
  expect(new Set(created).size, `${cluster}: one creation for each cluster`).toBe(created.length);
  for (const [id, uses] of generations) {
    const firstMs = Math.min(...uses.map(({ endMs }) => endMs));
    const lastMs = Math.max(...uses.map(({ startMs }) => startMs));
    const ended = deletions.filter(
      (each) => succeeded(each) && each.startMs > firstMs && each.endMs < lastMs,
    );
    expect(ended, `${cluster}: ${id} is used after its deletion`).toEqual([]);
    if (id === lastId) continue;
    // What a client has used ends only by a deletion that was not over before.
    const causes = deletions.filter(({ endMs }) => endMs >= firstMs);
    expect(causes.length, `${cluster}: ${id} ended without a deletion`).toBeGreaterThan(0);
  }
}

async function checkEnd(here: FaultySite): Promise<void> {
  await here.settle();
  const { text } = await here.fetch('/clusters');
  const listed = (JSON.parse(text).clusters as { readonly name: string }[]).map(({ name }) => name);
  for (const cluster of NAMES) {
    const done = here.done.filter((each) => each.cluster === cluster);
    const stored = here.site.objectsOf(cluster).filter(({ storedBytes }) => storedBytes > 0);
    const isLive = stored.some(({ name }) => name.endsWith('/m1'));
    expect(listed.includes(cluster), `${cluster} is listed: ${text}`).toBe(isLive);
    const read = isLive ? await here.run({ kind: 'read', cluster, key: '' }) : null;
    if (read !== null) expect(read.status, read.text).toBe(200);
    checkHistory(cluster, done, read?.id ?? null);
    const kept = done.filter(
      (each) => each.kind === 'put' && succeeded(each) && each.id === read?.id,
    );
    const missing = kept.filter(({ key }) => !read?.text.includes(`"key_utf8":"${key}"`));
    expect(missing, `${cluster}: lost writes`).toEqual([]);
    const { status } = await here.run({ kind: 'delete', cluster, key: '' });
    expect([204, 404]).toContain(status);
    const left = here.site.objectsOf(cluster).filter(({ storedBytes }) => storedBytes > 0);
    expect(
      left.map(({ name }) => name),
      `${cluster}: rows after the deletion`,
    ).toEqual([]);
  }
}

async function run(seed: number): Promise<void> {
  const here = new FaultySite(seed);
  try {
    const clients = Array.from({ length: CLIENTS }, (_, i) => live(here, i));
    await here.site.clock.hurry(Promise.all(clients), RUN_MS_MAX);
    await here.site.clock.hurry(checkEnd(here), RUN_MS_MAX);
  } finally {
    here.site.close();
  }
}

it('clusters keep their writes until they are deleted, and then leave nothing', async () => {
  const held = fc.asyncProperty(fc.nat(), run);
  // In most runs of this seed, a gateway asks for a description during an interrupted deletion.
  const examples: [number][] = [[990_810_246], [990_810_246]];
  await fc.assert(held, { numRuns: RUNS + examples.length, examples, endOnFailure: true });
}, 120_000);
