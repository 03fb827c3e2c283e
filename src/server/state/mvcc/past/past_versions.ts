import { limits } from '../../../../shared/config.ts';
import { assert, must } from '../../../../shared/lib/assert.ts';
import { BinaryReader } from '../../../../shared/lib/binary.ts';
import { mapKey } from '../../../../shared/lib/bytes.ts';
import type { Sliced } from '../../../../shared/lib/sliced.ts';
import { compareRevisions, detached, type KeyVersion, type Revision } from '../key_version.ts';
import type { Mvcc } from '../mvcc.ts';

/** Most chains end within so many rows, and a search from the other side would only add to them. */
const HEAD_START_ROWS = 4;

/** The way from the newest version of a key back to its version at a revision. */
interface Chain {
  readonly newest: KeyVersion;
  /** The version to read next; null at the end. */
  place: Revision | null;
  found: KeyVersion | null;
}

/**
 * Visits the version of each key at the revision. It reads history in order, so it reads a row once
 * for all keys. The earlier versions may be far larger than the batch: beyond the size of some
 * pages, each is read in its turn.
 * @param batch the newest versions of distinct keys
 * @param willDo whether the caller takes the newest version
 * @returns false once a visit does
 */
export function* visitPastVersions(
  mvcc: Mvcc,
  batch: readonly KeyVersion[],
  revision: number,
  willDo: (newest: KeyVersion) => boolean,
  visit: (version: KeyVersion) => boolean,
): Sliced<boolean> {
  const { history, budget } = mvcc;
  const chains = batch.map((newest): Chain => {
    const isPast = !willDo(newest);
    return { newest, place: isPast ? newest.previous : null, found: isPast ? null : newest };
  });
  const read = (place: Revision) => {
    const version = history.at(place);
    assert(
      version !== null || place.revision <= mvcc.compactRevision,
      `a version at revision ${place.revision} is missing from history`,
    );
    // A value is a view of a whole row of history, which the response must not keep in memory.
    return version && detached(version);
  };
  yield* rewind(mvcc, chains, revision);
  let bytes = 0;
  for (const chain of above(chains, 0).reverse()) {
    if (bytes > 4 * limits.scanPageBytes) break;
    chain.found = read(placeOf(chain));
    chain.place = null;
    bytes += chain.found?.payloadBytes ?? 0;
    if (budget.isSpent) yield;
  }
  for (const { place, found } of chains) {
    const version = place === null ? found : read(place);
    if (version !== null && !visit(version)) return false;
    if (place !== null && budget.isSpent) yield;
  }
  return true;
}

/**
 * Moves each chain to its last place at or before the revision. A key that changes rarely has a
 * short chain. A key that changes often has a version soon after the revision, which names that
 * place. So two searches take turns, row for row: back along the chains, and forwards in history.
 */
function* rewind(
  { history, budget }: Mvcc,
  chains: readonly Chain[],
  revision: number,
): Sliced<void> {
  let open = above(chains, revision);
  if (open.length === 0) return;
  const byName = new Map(open.map((chain) => [mapKey(chain.newest.key), chain]));
  const forwards = history.rowsFrom(revision + 1);
  let turnAt = history.rowsLookedUp + HEAD_START_ROWS;
  for (let chain = open.pop(); chain !== undefined; chain = open.pop()) {
    chain.place = must(history.at(placeOf(chain)), 'a later version is in history').previous;
    if (isAbove(chain, revision)) insert(open, chain);
    budget.chargeObjects(1);
    if (budget.isSpent) yield;
    if (history.rowsLookedUp < turnAt || open.length === 0) continue;
    turnAt = history.rowsLookedUp + 1;
    for (const record of forwards.next().value ?? []) {
      const met = byName.get(mapKey(new BinaryReader(record.body).bytes()));
      if (met && isAbove(met, revision)) met.place = history.versionOf(record).previous;
      if (budget.isSpent) yield;
    }
    open = open.filter((each) => isAbove(each, revision));
  }
}

/** The chains that stand after the revision, in the order of history. */
function above(chains: readonly Chain[], revision: number): Chain[] {
  return chains.filter((chain) => isAbove(chain, revision)).sort(byPlace);
}

function isAbove({ place }: Chain, revision: number): boolean {
  return place !== null && place.revision > revision;
}

function insert(sorted: Chain[], chain: Chain): void {
  const at = sorted.findIndex((other) => byPlace(other, chain) > 0);
  sorted.splice(at < 0 ? sorted.length : at, 0, chain);
}

function byPlace(a: Chain, b: Chain): number {
  return compareRevisions(placeOf(a), placeOf(b));
}

function placeOf({ place }: Chain): Revision {
  return must(place, 'the chain goes on');
}
