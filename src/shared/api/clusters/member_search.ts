import { messageOf } from '../../lib/error.ts';
import type { MemberRpc } from '../call.ts';
import type { Location } from '../placement/location.ts';
import { inTime, type SetTimer } from './deployment_record.ts';
import type { MemberIds } from './request.ts';

/** Where the objects of a default cluster are. */
export interface ClusterPlace {
  /** Those of one jurisdiction. */
  readonly objects: {
    getByName(name: string, options: { locationHint?: Location }): Pick<MemberRpc, 'cluster'>;
  };
  readonly cluster: string;
  readonly locations: ReadonlyMap<string, Location>;
}

/** An object that is a member by its own rows. */
export interface FoundMember {
  readonly name: string;
  /** The members that it knows, with itself. */
  readonly members: readonly string[];
  readonly ids: MemberIds | undefined;
}

/** Asks objects for the cluster that they have, and then those that they name. It starts none. */
export class MemberSearch {
  /** It rejects, once all others have replied, if an object does not respond. */
  readonly ended: Promise<void>;
  /** Resolves with the first member. */
  readonly hasFound: Promise<void>;
  readonly #place: ClusterPlace;
  readonly #setTimer: SetTimer;
  readonly #self: string | undefined;
  /** In the order of the questions. */
  readonly #replies = new Map<string, FoundMember | 'empty' | 'removed' | 'silent'>();
  #onFound = () => {};

  /** @param self the object that asks, and has no data */
  constructor(place: ClusterPlace, names: readonly string[], setTimer: SetTimer, self?: string) {
    this.#place = place;
    this.#setTimer = setTimer;
    this.#self = self;
    this.hasFound = new Promise((resolve) => {
      this.#onFound = resolve;
    });
    this.ended = this.#askAll(names);
  }

  get found(): readonly FoundMember[] {
    return [...this.#replies.values()].filter((reply) => typeof reply !== 'string');
  }

  /** The members of each cluster. Any one of them may have an old list. */
  get clusters(): readonly (readonly string[])[] {
    return this.found.reduce<readonly (readonly string[])[]>(
      (lists, { members }) => withMembers(lists, members),
      [],
    );
  }

  /** The objects that have no cluster, and know of none from which they were removed. */
  get empty(): readonly string[] {
    return [...this.#replies.keys()].filter((name) => this.#replies.get(name) === 'empty');
  }

  async #askAll(names: readonly string[]): Promise<void> {
    for (const asked of await Promise.allSettled(names.map((name) => this.#ask(name)))) {
      if (asked.status === 'rejected') throw asked.reason;
    }
  }

  async #ask(name: string): Promise<void> {
    if (this.#replies.has(name)) return;
    this.#replies.set(name, name === this.#self ? 'empty' : 'silent');
    if (name === this.#self) return;
    const { objects, cluster, locations } = this.#place;
    // The first request to an object decides where the platform creates it.
    const locationHint = locations.get(name);
    const object = objects.getByName(`${cluster}/${name}`, locationHint ? { locationHint } : {});
    const asked = object.cluster({ kind: 'describe' }).catch((cause: unknown) => {
      throw new Error(`${name} does not respond: ${messageOf(cause)}`, { cause });
    });
    const reply = await inTime(name, asked, this.#setTimer);
    const { successors, founders, level, ids } = reply?.outcome === 'absent' ? reply : {};
    if (founders === undefined && typeof level !== 'number') {
      this.#replies.set(name, successors ? 'removed' : 'empty');
    } else {
      this.#replies.set(name, { name, members: [...new Set([...(founders ?? []), name])], ids });
      this.#onFound();
    }
    await this.#askAll(successors ?? founders ?? []);
  }
}

/** Adds members to the lists of clusters. Lists that share a name merge in the first. */
export function withMembers(
  lists: readonly (readonly string[])[],
  members: readonly string[],
): readonly (readonly string[])[] {
  const same = lists.filter((list) => list.some((name) => members.includes(name)));
  const all = [...new Set([...same.flat(), ...members])];
  if (same.length === 0) return [...lists, all];
  return lists.flatMap((list) => (list === same[0] ? [all] : same.includes(list) ? [] : [list]));
}

/**
 * The members of two histories of one cluster, or null. Either a member runs with another database
 * than the one that its peer knows, or a majority counts on a member of another cluster.
 */
export function findSplit(found: readonly FoundMember[]): readonly (readonly string[])[] | null {
  for (const { members, ids: own } of found) {
    const alike = found.filter(
      (it) => members.includes(it.name) && it.ids?.cluster === own?.cluster,
    );
    const other = found.find(({ name, ids }) => {
      if (own === undefined || ids === undefined) return false;
      if (ids.cluster !== own.cluster)
        return members.includes(name) && 2 * alike.length > members.length;
      const [known, actual] = [own.databases[ids.member], ids.databases[ids.member]];
      return known !== undefined && actual !== undefined && known !== actual;
    });
    if (other) return [members, other.members];
  }
  return null;
}
