import { mapKey } from '../../../shared/lib/bytes.ts';
import { Cache } from '../../../shared/lib/lru_cache.ts';
import { seededPrng } from '../../../shared/lib/prng.ts';
import type { KeyRange } from '../store/table_store.ts';
import type { KeyCounts } from './key_counts.ts';
import { keyAfter } from './key_range.ts';

/** The memory of a bookmark besides its name. */
const BOOKMARK_BYTES = 160;

/** What a read in key order has seen of its range when its limit ends it. */
export interface CutPage {
  readonly range: KeyRange;
  readonly revision: number;
  readonly reverse: boolean;
  /** The first two keys, because some clients begin a page with the last key of the one before. */
  readonly firstKeys: readonly Uint8Array[];
  /** The first key that the page leaves out. */
  readonly nextKey: Uint8Array;
  /** The number of keys before that one. */
  readonly passed: number;
}

/** The number of keys that a page has left for later ones. */
interface Bookmark {
  readonly revision: number;
  readonly count: number;
  /** The lists that have not asked for that page yet. */
  lists: number;
}

/**
 * Each page of a list must count the rest of its range. It takes that count from the page before,
 * so a list counts its range once, whatever is written meanwhile.
 */
export class PageCounts {
  readonly #counts: KeyCounts;
  /** Each page leaves two, which must last until its client asks for the next page. */
  readonly #bookmarks: Cache<Bookmark>;

  constructor(counts: KeyCounts, bytesMax: number) {
    this.#counts = counts;
    this.#bookmarks = new Cache(Number.POSITIVE_INFINITY, bytesMax, seededPrng(1));
  }

  /** The number of keys in the range of the page; null unless it continues a known one. */
  recall(page: CutPage): number | null {
    for (const [before, key] of page.firstKeys.entries()) {
      const rest = restFrom(page, key);
      const name = nameOf(rest);
      // The second is for a list without a fixed revision.
      const bookmark = this.#bookmarks.get(`${page.revision}${name}`) ?? this.#bookmarks.get(name);
      if (bookmark === undefined) continue;
      this.#release(`${bookmark.revision}${name}`);
      this.#release(name);
      if (bookmark.revision === page.revision) return before + bookmark.count;
      const gained = this.#counts.growthSince(bookmark.revision, rest);
      const later = this.#counts.growthSince(page.revision, rest);
      if (gained !== null && later !== null) return before + bookmark.count + gained - later;
    }
    return null;
  }

  /** @param count of the range of the page, at a revision that is complete */
  remember(page: CutPage, count: number): void {
    const name = nameOf(restFrom(page, page.nextKey));
    for (const each of [`${page.revision}${name}`, name]) {
      const lists = (this.#bookmarks.get(each)?.lists ?? 0) + 1;
      const bookmark = { revision: page.revision, count: count - page.passed, lists };
      this.#bookmarks.set(each, bookmark, BOOKMARK_BYTES + name.length);
    }
  }

  /** A bookmark that no list needs would take the place of one that another list does. */
  #release(name: string): void {
    const bookmark = this.#bookmarks.get(name);
    if (bookmark && --bookmark.lists === 0) this.#bookmarks.delete(name);
  }
}

function restFrom({ range, reverse }: CutPage, key: Uint8Array): KeyRange {
  return reverse ? { start: range.start, end: keyAfter(key) } : { start: key, end: range.end };
}

function nameOf({ start, end }: KeyRange): string {
  return `/${start.length}/${mapKey(start)}${end === null ? '' : mapKey(end)}`;
}
