import { limits } from '../../../../shared/config.ts';
import { assert, must } from '../../../../shared/lib/assert.ts';
import { BinaryReader } from '../../../../shared/lib/binary.ts';
import { mapKey } from '../../../../shared/lib/bytes.ts';
import type { Sliced } from '../../../../shared/lib/sliced.ts';
import { hasPrevious } from '../event.ts';
import {
  compareRevisions,
  detached,
  firstFrom,
  type KeyVersion,
  type Revision,
} from '../key_version.ts';
import type { Mvcc } from '../mvcc.ts';
import { unreadVersion } from '../version_codec.ts';
import { type Foresight, keysFrom } from './foresight.ts';

/** Most chains end within so many rows, and a search from the other side would only add to them. */
const HEAD_START_ROWS = 4;

/** What a reader wants of the past. */
export interface Past {
  readonly revision: number;
  readonly reverse?: boolean;
  /** The caller also gets the deletions, as far as they are not removed. */
  readonly withTombstones?: boolean;
  /** The caller only counts, so any live version of a key will do. */
  readonly onlyCounts?: boolean;
}

/** The way from the newest version of a key back to its version at a revision. */
interface Chain {
  readonly key: Uint8Array;
  /** The version to read next; null at the end. */
  place: Revision | null;
  found: KeyVersion | null;
}

/**
 * Finds the version of each key of a batch at the revision. It reads history in order, so it reads
 * a row once for all keys. Of large versions it reads no value.
 */
export class PastVersions {
  readonly #mvcc: Mvcc;
  readonly #past: Past;
  readonly #foresight: Foresight;
  readonly #chains: Chain[] = [];
  #taken = 0;

  private constructor(mvcc: Mvcc, past: Past, first: KeyVersion) {
    this.#mvcc = mvcc;
    this.#past = past;
    this.#foresight = keysFrom(first.key, past.reverse ?? false);
  }

  /** @param batch the newest versions of distinct keys, in the order of the scan */
  static *of(mvcc: Mvcc, batch: readonly KeyVersion[], past: Past): Sliced<PastVersions> {
    const versions = new PastVersions(mvcc, past, must(batch[0], 'a batch has a key'));
    const isLater = ({ modRevision }: KeyVersion) => modRevision > past.revision;
    const read = mvcc.values.reader(batch, (newest) => (isLater(newest) ? 'head' : 'key'));
    for (const newest of batch) {
      const chain: Chain = { key: newest.key, place: null, found: isLater(newest) ? null : newest };
      versions.#chains.push(chain);
      if (isLater(newest)) versions.#pass(chain, read(newest));
      if (newest.isApart && mvcc.budget.isSpent) yield;
    }
    yield* versions.#rewind();
    return versions;
  }

  /**
   * The next versions in the order of the batch; null behind the last. They may be far larger than
   * the batch: beyond the size of some pages, each is read in its turn.
   */
  *next(): Sliced<KeyVersion[] | null> {
    const chains = this.#chains;
    if (this.#taken === chains.length) return null;
    let bytes = 0;
    const wanted =
      this.#taken === 0 ? above(chains, 0).reverse() : chains.slice(this.#taken, this.#taken + 1);
    for (const chain of wanted) {
      if (bytes > 4 * limits.scanPageBytes) break;
      if (chain.place !== null) this.#read(chain, chain.place);
      bytes += chain.found?.payloadBytes ?? 0;
      if (this.#mvcc.budget.isSpent) yield;
    }
    const versions: KeyVersion[] = [];
    for (let chain = chains[this.#taken]; chain?.place === null; chain = chains[++this.#taken]) {
      if (chain.found !== null) versions.push(chain.found);
      chain.found = null;
    }
    return versions;
  }

  #read(chain: Chain, place: Revision): void {
    const version = this.#mvcc.history.at(chain.key, place, 'key', this.#foresight);
    assert(
      version !== null || place.revision <= this.#mvcc.compactRevision,
      `a version at revision ${place.revision} is missing from history`,
    );
    // A value is a view of a whole row of history, which the response must not keep in memory.
    chain.found = version && detached(version);
    chain.place = null;
  }

  /** Moves the chain before a later version, which often tells enough about the earlier one. */
  #pass(chain: Chain, later: KeyVersion): void {
    const { revision, onlyCounts, withTombstones } = this.#past;
    const { previous } = later;
    const isLast = previous !== null && previous.revision <= revision;
    const wasLive = later.deleted ? isLast : hasPrevious(later) && later.createRevision <= revision;
    if (onlyCounts && wasLive && previous !== null)
      chain.found = unreadVersion(chain.key, previous);
    const wasDeleted = isLast && later.version === 1;
    chain.place = chain.found !== null || (wasDeleted && !withTombstones) ? null : previous;
  }

  /**
   * Moves each chain to its last place at or before the revision. A key that changes rarely has a
   * short chain. A key that changes often has a version soon after the revision, which names that
   * place. So two searches take turns, row for row: back along the chains, and forwards in history.
   */
  *#rewind(): Sliced<void> {
    const { history, budget } = this.#mvcc;
    const { revision } = this.#past;
    let open = above(this.#chains, revision);
    if (open.length === 0) return;
    const byName = new Map(open.map((chain) => [mapKey(chain.key), chain]));
    const forwards = history.rowsFrom(revision + 1);
    let turnAt = history.rowsLookedUp + HEAD_START_ROWS;
    for (let chain = open.pop(); chain !== undefined; chain = open.pop()) {
      const later = history.at(chain.key, placeOf(chain), 'head', this.#foresight);
      this.#pass(chain, must(later, 'a later version is in history'));
      if (isAbove(chain, revision)) insert(open, chain);
      budget.chargeObjects(1);
      if (budget.isSpent) yield;
      if (history.rowsLookedUp < turnAt || open.length === 0) continue;
      turnAt = history.rowsLookedUp + 1;
      for (const record of forwards.next().value ?? []) {
        const met = byName.get(mapKey(new BinaryReader(record.body).bytes()));
        if (met && isAbove(met, revision)) this.#pass(met, history.versionOf(record, 'head'));
        if (budget.isSpent) yield;
      }
      open = open.filter((each) => isAbove(each, revision));
    }
  }
}

/** The chains that stand after the revision, in the order of history. */
function above(chains: readonly Chain[], revision: number): Chain[] {
  const byPlace = (a: Chain, b: Chain) => compareRevisions(placeOf(a), placeOf(b));
  return chains.filter((chain) => isAbove(chain, revision)).sort(byPlace);
}

function isAbove({ place }: Chain, revision: number): boolean {
  return place !== null && place.revision > revision;
}

function insert(sorted: Chain[], chain: Chain): void {
  const at = firstFrom(placeOf(chain), sorted.length, (i) => placeOf(sorted[i] as Chain));
  sorted.splice(at, 0, chain);
}

function placeOf({ place }: Chain): Revision {
  return must(place, 'the chain goes on');
}
