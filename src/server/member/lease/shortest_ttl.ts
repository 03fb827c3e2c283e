import { limits } from '../../../shared/config.ts';
import { textOf, utf8 } from '../../../shared/lib/bytes.ts';
import type { Lease } from '../../state/lease.ts';
import type { StateMachine } from '../../state/state_machine.ts';
import type { MemberDisk } from '../node_environment.ts';

/** With more leases below the known TTL, one pass over all leases replaces them. */
const SHORTER_MAX = 16;

/** What a pass over all leases has found, and the grants since. Ids are decimal, for JSON. */
interface Known {
  /** The lease that had the shortest TTL. */
  readonly id: string;
  readonly seconds: number;
  /** Later leases with a shorter one. */
  shorter: string[];
}

/**
 * The shortest TTL of all leases, which a follower needs whenever it falls asleep. A row keeps it
 * for later instances, so that they need not read every lease. The row counts only for the state
 * rows that it was saved with: the member then applies every later grant itself.
 */
export class ShortestTtl {
  readonly #disk: Pick<MemberDisk, 'loadValue' | 'saveValue'>;
  #machine: StateMachine;
  #saved: string;
  #known: Known | null;

  /** Must be created before the member applies an entry. */
  constructor(disk: Pick<MemberDisk, 'loadValue' | 'saveValue'>, machine: StateMachine) {
    this.#disk = disk;
    this.#machine = machine;
    const bytes = disk.loadValue('shortestTtl');
    this.#saved = bytes === null ? '{}' : textOf(bytes);
    const { index, known } = JSON.parse(this.#saved) as { index: number; known: Known };
    this.#known = index === machine.flushedIndex ? known : null;
  }

  granted(id: bigint, ttlSeconds: bigint): void {
    const known = this.#known;
    if (known === null || ttlSeconds >= known.seconds) return;
    if (known.shorter.push(`${id}`) > SHORTER_MAX) this.#known = null;
  }

  /** @param machine another one than before if a snapshot has replaced the state */
  seconds(machine: StateMachine): number {
    const secondsOf = (id: string) => Number(machine.lease(BigInt(id))?.ttlSeconds ?? Infinity);
    let known = machine === this.#machine ? this.#known : null;
    if (known === null || secondsOf(known.id) !== known.seconds) known = readAll(machine);
    const shorter = known.shorter.map(secondsOf);
    known.shorter = known.shorter.filter((_, at) => shorter[at] !== Infinity);
    this.#machine = machine;
    this.#known = known;
    const text = JSON.stringify({ index: machine.flushedIndex, known });
    if (text !== this.#saved) this.#disk.saveValue('shortestTtl', utf8(text));
    this.#saved = text;
    return Math.min(known.seconds, ...shorter);
  }
}

/** Reads the leases in slices, so that they are never all in memory. */
function readAll(machine: StateMachine): Known {
  let found = { id: 0n, ttlSeconds: BigInt(limits.leaseTtlSecondsMax), generation: 0 };
  for (let after: bigint | null = null; ; ) {
    const slice: readonly Lease[] = machine.leases(after, limits.leasesPerSlice);
    for (const lease of slice) {
      // Of equal TTLs the newest, because it probably ends last.
      const isNewer = lease.ttlSeconds === found.ttlSeconds && lease.generation > found.generation;
      if (isNewer || lease.ttlSeconds < found.ttlSeconds) found = lease;
    }
    after = slice[limits.leasesPerSlice - 1]?.id ?? null;
    if (after === null)
      return { id: `${found.id}`, seconds: Number(found.ttlSeconds), shorter: [] };
  }
}
