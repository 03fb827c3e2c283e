import { expect, it } from 'vitest';
import { BufferedTable } from '../store/buffered_table.ts';
import { MemoryTableStore } from '../store/memory_store.ts';
import { BYTES_CODEC } from '../store/row_codec.ts';
import { UndoLog } from '../store/undo_log.ts';
import { KEYS_ROOT } from './node_path.ts';
import { Tree } from './node_tree.ts';

it('one expiry ends with its first directory that has children', () => {
  const tree = new Tree(
    new BufferedTable(new MemoryTableStore(), 'v2', BYTES_CODEC, new UndoLog()),
  );
  for (const [path, expirationMs] of Object.entries({ a: 1, b: 2, 'b/x': 0, c: 3, 'c/x': 0 })) {
    tree.set(`${KEYS_ROOT}/${path}`, {
      value: null,
      createdIndex: 1,
      modifiedIndex: 1,
      expirationMs,
    });
  }
  expect([0, 1, 9].map((nowMs) => tree.countExpired(nowMs, 100))).toEqual([0, 1, 2]);
  expect(tree.countExpired(9, 1)).toBe(1);
});
