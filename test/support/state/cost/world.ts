import { create } from '@bufbuild/protobuf';
import { V2ChangeSchema } from '../../../../src/shared/api/gen/command_pb.ts';
import { memoryBudget, namedMemory } from '../../../../src/shared/config/memory.ts';
import { intBetween, type Prng, seededPrng } from '../../../../src/shared/lib/prng.ts';
import { pick } from '../../../sim/random.ts';
import { deleteRange, ops, txn } from '../single.ts';
import { MeteredMember } from './metered_member.ts';

/** The requests are for the keys from the first of these up to the second. */
export const [FIRST, END] = ['k/', 'k0'];

/** More than one command expires. */
export const OVERDUE_KEYS = 600;

/** The values of a store take at most this much, so that a seed takes a fraction of a second. */
const STORE_BYTES = 8_000_000;

const MEMORY = {
  alone: memoryBudget(1),
  shared: memoryBudget(3),
  named: namedMemory,
};

/** The size of the value with that number, of so many. */
const SIZES = {
  tiny: () => 10,
  small: (prng: Prng) => intBetween(prng, 400, 800),
  medium: (prng: Prng) => intBetween(prng, 900, 5_000),
  mixed: (prng: Prng) => Math.floor(10 / (prng.next() ** 1.5 + 0.00005)),
  documents: (prng: Prng) => intBetween(prng, 200_000, 400_000),
  /** Pages have grown on the small ones when they meet these. */
  'documents behind settings': (_: Prng, i: number) => (i < 340 ? 50 : 300_000),
};

/** What happens after the revision that the reads of the past ask for. */
const LATER = ['a deletion', 'all deleted', 'overwrites', 'deletions', 'other keys'] as const;

/** What a seed draws. */
export function drawShape(prng: Prng) {
  return {
    keys: pick(prng, [200, 1_500, 5_000]),
    isOrdered: prng.next() < 0.3,
    sizes: pick(prng, Object.keys(SIZES) as (keyof typeof SIZES)[]),
    oldTombstones: pick(prng, [0, 0, 4_000]),
    later: [pick(prng, LATER), ...(prng.next() < 0.3 ? [pick(prng, LATER)] : [])],
    overdue: pick(prng, ['none', 'none', 'beside', 'among'] as const),
    member: pick(prng, ['warm', 'cold', 'restored'] as const),
    unflushed: pick(prng, [0, 100]),
    memory: pick(prng, ['alone', 'shared', 'shared', 'named'] as const),
  };
}

export type Shape = ReturnType<typeof drawShape>;

/** A store of some shape, with a revision in its past. */
export class World {
  readonly prng: Prng;
  readonly shape: Shape;
  readonly member: MeteredMember;
  readonly cacheBytes: number;
  readonly past: number;
  /** The sizes of the files in the v2 directory. */
  readonly files: number[] = [];

  constructor(seed: number, given: Partial<Shape> = {}) {
    this.prng = seededPrng(seed);
    const shape = { ...drawShape(this.prng), ...given };
    this.shape = shape;
    this.cacheBytes = MEMORY[shape.memory].historyCacheBytesMax;
    const member = new MeteredMember(MEMORY[shape.memory]);
    this.member = member;
    const gone = Array.from({ length: shape.oldTombstones }, () => this.#nameOf('-old'));
    this.#put(gone, () => 0);
    if (gone.length > 0) member.apply({ case: 'deleteRange', value: deleteRange(FIRST, END) });
    const names = this.#fill();
    this.past = member.machine.revision;
    for (const what of shape.later) this.#change(what, names);
    if (shape.overdue !== 'none') {
      const prefix = shape.overdue === 'among' ? FIRST : 'o/';
      const brief = Array.from({ length: OVERDUE_KEYS }, () => this.#nameOf('-brief', prefix));
      this.#put(brief, () => 0, 1n);
    }
    if (shape.member === 'restored') member.restore();
    if (shape.member === 'cold') member.restart();
    this.#put(this.#some(names, shape.unflushed), () => 20);
    member.timeMs += 5_000;
  }

  #fill(): string[] {
    const { keys, isOrdered, sizes } = this.shape;
    const sizeOf = new Map<string, number>();
    const sorted = Array.from({ length: keys }, () => this.#nameOf()).sort();
    let bytes = 0;
    for (const [i, name] of sorted.entries()) {
      const size = SIZES[sizes](this.prng, i);
      bytes += size;
      if (bytes < STORE_BYTES) sizeOf.set(name, size);
    }
    const names = [...sizeOf.keys()];
    this.#put(isOrdered ? names : this.#some(names, keys), (name) => sizeOf.get(name) ?? 0);
    for (const [i, size] of [...sizeOf.values()].slice(0, 360).entries()) {
      if (size > 100_000 && this.files.filter((each) => each > 100_000).length >= 6) break;
      const path = `/1/d/${String(i).padStart(3, '0')}`;
      const value = create(V2ChangeSchema, { path, value: 'v'.repeat(size) });
      this.member.apply({ case: 'v2Change', value });
      this.files.push(size);
    }
    return names;
  }

  #change(what: (typeof LATER)[number], names: readonly string[]): void {
    const { member } = this;
    if (what === 'all deleted') {
      member.apply({ case: 'deleteRange', value: deleteRange(FIRST, END) });
    } else if (what === 'overwrites') {
      this.#put(this.#some(names, names.length), () => 20);
    } else {
      const others = what === 'other keys' ? 3_000 : 0;
      const deleted = this.#some(names, what === 'deletions' ? names.length / 2 : 1);
      for (let at = 0; at < deleted.length; at += 100) {
        member.txn({
          success: deleted.slice(at, at + 100).map((name) => ops.delete(name)),
        });
      }
      this.#put(
        Array.from({ length: others }, () => this.#nameOf('', 'z/')),
        () => 10,
      );
    }
  }

  #put(names: readonly string[], sizeOf: (name: string) => number, ttl = 0n): void {
    for (let at = 0; at < names.length; ) {
      const success = [];
      for (let bytes = 0; at < names.length && success.length < 100 && bytes < 500_000; at++) {
        const name = names[at] as string;
        bytes += sizeOf(name);
        success.push(ops.put(name, 'v'.repeat(sizeOf(name)), { ttl }));
      }
      const { error } = this.member.apply({
        case: 'txn',
        value: txn({ success }),
      });
      if (error) throw error;
    }
  }

  /** So many of the names, in no order. */
  #some(names: readonly string[], count: number): string[] {
    const drawn = names.map((name) => ({ name, by: this.prng.next() }));
    return drawn
      .sort((a, b) => a.by - b.by)
      .slice(0, count)
      .map(({ name }) => name);
  }

  #nameOf(suffix = '', prefix = FIRST): string {
    const digits = () => intBetween(this.prng, 2 ** 28, 2 ** 32 - 1).toString(16);
    return prefix + digits() + digits() + suffix;
  }
}
