import { describe, expect, it } from 'vitest';
import { put, Single } from '../../../test/support/state/single.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import { crc32c } from '../../shared/lib/crc32c.ts';
import type { CommandResult } from './commands.ts';
import { NO_CHAIN } from './meta.ts';
import { isComparable, OutcomeChecksum } from './outcome_checksum.ts';

const outcome = (text: string): CommandResult => ({
  response: {},
  error: null,
  granted: [],
  changes: [
    {
      version: { checksum: (seed: number) => crc32c(utf8(text), seed) },
    } as CommandResult['changes'][number],
  ],
  v2: null,
});

describe('outcome checksum', () => {
  it('is equal only for equal outcomes', () => {
    const run = (texts: readonly string[]) => {
      const chain = new OutcomeChecksum(NO_CHAIN, 0);
      for (const [i, text] of texts.entries()) {
        chain.next(i + 1);
        chain.extend(i + 2, 1, outcome(text));
      }
      return chain.sum.value;
    };
    expect(run(['a', 'b'])).toBe(run(['a', 'b']));
    const all = [['a'], ['a', 'b'], ['b', 'a'], ['a', 'c'], ['ab']].map(run);
    expect(new Set(all).size).toBe(all.length);
  });

  it.each([8, 256])('is available for the last %d indexes only', (recent) => {
    const chain = new OutcomeChecksum({ ...NO_CHAIN, value: 7 }, 100, recent);
    const seen = new Map([[100, 7]]);
    for (let index = 101; index <= 120 + 2 * recent; index++) {
      chain.next(index);
      // Every third entry is empty and does not change the checksum.
      if (index % 3 > 0) chain.extend(index, 1, outcome(String(index)));
      seen.set(index, chain.sum.value);
      const indexes = Array.from({ length: index - 93 }, (_, i) => 95 + i);
      const known = (at: number) => (at >= index - recent ? seen.get(at) : undefined);
      const wrong = indexes.filter((at) => chain.at(at)?.value !== known(at));
      expect(wrong, `at ${index}`).toEqual([]);
    }
  });

  it('is equal for two members at the same index, regardless of later entries', () => {
    const [one, other] = [new Single(), new Single()];
    for (const member of [one, other]) member.put('a', '1');
    const index = one.machine.appliedIndex;
    one.put('b', '1');
    expect(one.machine.chainAt(index)?.value).toBe(other.machine.chain);
    expect(other.machine.chainAt(index + 1)).toBeNull();
    other.apply({ case: 'put', value: put('c', '1') });
    expect(one.machine.chainAt(index + 1)).not.toEqual(other.machine.chainAt(index + 1));
  });

  it('restarts at its own base after a release with another definition', () => {
    const older = { definition: 0, base: 3, value: 77 };
    const [one, other] = [new OutcomeChecksum(older, 100), new OutcomeChecksum(older, 101)];
    expect(one.sum).toEqual({ ...NO_CHAIN, base: 100 });
    expect(isComparable(one.sum, other.sum)).toBe(false);
    expect(isComparable(one.sum, { ...one.sum, definition: 0 })).toBe(false);
  });

  it('has the same base on all members after the entry with the version', () => {
    const [one, other] = [
      new OutcomeChecksum(NO_CHAIN, 0),
      new OutcomeChecksum({ ...NO_CHAIN, base: 1 }, 1),
    ];
    const next = (chain: OutcomeChecksum, index: number) => {
      chain.next(index);
      chain.extend(index, 1, outcome(String(index)));
    };
    next(one, 1);
    for (const chain of [one, other]) {
      next(chain, 2);
      next(chain, 3);
      chain.resetBase();
      next(chain, 4);
      expect(chain.at(2)).toBeNull();
      expect(chain.at(3)).toEqual({ ...NO_CHAIN, base: 3 });
    }
    expect(isComparable(one.sum, other.sum)).toBe(true);
    expect(one.sum).toEqual(other.sum);
  });
});
