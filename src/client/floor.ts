import { type ClusterRevision, parseRevision } from '../shared/api/freshness.ts';

/** How many named clusters of one client keep their floors. */
const NAMED_FLOORS_MAX = 10_000;

/**
 * The highest revision that a client knows. Its bounded and leased reads ask for at least that one,
 * so the client reads its own writes and never goes back.
 *
 * After a restore the floor means nothing, and a cookie may hold any text. While the floor is in
 * doubt, reads are linearizable: such a read reaches every true floor, and yields a new one.
 */
export class Floor {
  #at: ClusterRevision | undefined;
  /** Numbers the doubts, because only a read that began after the last one removes it. */
  #doubts = 0;
  #settled = 0;
  #named: Map<string, Floor> | undefined;
  #hasForgotten = false;

  get at(): ClusterRevision | undefined {
    return this.#at;
  }

  /** The number of the open doubt, for {@link settle}; 0 if there is none. */
  get doubt(): number {
    return this.#doubts > this.#settled ? this.#doubts : 0;
  }

  /** Takes the revision of a response. It may be a late one from before a restore. */
  note(seen: ClusterRevision): void {
    if (!this.#raise(seen)) this.#at = seen;
  }

  /** Takes the floor of another client. @throws TypeError */
  carry(text: string | null | undefined): void {
    if (text === undefined || text === null || text === '') return;
    if (typeof text !== 'string') {
      throw new TypeError(`minRevision is ${text}: it must be the text of etcd.minRevision`);
    }
    const carried = parseRevision(text);
    if (carried) this.#raise(carried);
    else this.#doubts++;
  }

  /** The cluster has rejected the floor. */
  drop(): void {
    this.#at = undefined;
    this.#doubts++;
  }

  /** A linearizable read that began under this doubt has succeeded. */
  settle(doubt: number): void {
    this.#settled = Math.max(this.#settled, doubt);
  }

  /**
   * The floor that all clients of `etcd.cluster(name)` share.
   * @param first counts only once, because it may be that of another cluster
   */
  of(name: string, first: string | null | undefined): Floor {
    if (this.#named?.size === NAMED_FLOORS_MAX) this.#hasForgotten = true;
    if (!this.#named || this.#named.size === NAMED_FLOORS_MAX) this.#named = new Map();
    let floor = this.#named.get(name);
    if (floor) return floor;
    floor = new Floor();
    if (this.#hasForgotten) floor.drop();
    floor.carry(first);
    this.#named.set(name, floor);
    return floor;
  }

  /** @returns false for a revision of another cluster */
  #raise(to: ClusterRevision): boolean {
    const { clusterId, revision } = this.#at ?? to;
    if (clusterId !== to.clusterId) {
      this.#doubts++;
      return false;
    }
    if (to.revision >= revision) this.#at = to;
    return true;
  }
}
