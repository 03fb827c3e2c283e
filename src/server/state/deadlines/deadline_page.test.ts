import fc from 'fast-check';
import { expect, it } from 'vitest';
import { type Deadline, deadlineIn, encodePage, idAt, replacedIn } from './deadline_page.ts';

/** Few times and sequences, so that ids meet. Their distances take one to six bytes. */
const deadlines = fc
  .record({
    atMs: fc.constantFrom(1, 2, 129, 20_000, 1.8e12, 1.8e12 + 1),
    sequence: fc.constantFrom(0, 1, 128, 2 ** 21 - 1),
    ttlSeconds: fc.nat(),
    key: fc.uint8Array({ maxLength: 200 }),
  })
  .map(({ sequence, ...rest }): Deadline => ({ id: idAt(rest.atMs, sequence), ...rest }));

it('a change to the bytes of a row gives the row that encoding all its deadlines gives', () => {
  fc.assert(
    fc.property(fc.array(fc.tuple(deadlines, fc.boolean()), { size: 'medium' }), (changes) => {
      const model = new Map<bigint, Deadline>();
      let row = encodePage([]);
      for (const [deadline, isAdded] of changes) {
        const { id } = deadline;
        expect(deadlineIn(row, id)).toEqual(model.get(id) ?? null);
        const changed = replacedIn(row, id, isAdded ? deadline : null);
        expect(changed === row).toBe(!isAdded && !model.has(id));
        if (isAdded) model.set(id, deadline);
        else model.delete(id);
        row = changed;
        expect(row).toEqual(encodePage([...model.values()].sort((a, b) => Number(a.id - b.id))));
      }
    }),
  );
});
