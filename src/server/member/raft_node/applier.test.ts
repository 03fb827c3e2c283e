import { expect, it } from 'vitest';
import { deleteRange, put, Single } from '../../../../test/support/state/single.ts';
import { longApplyLimits } from '../../../shared/config/long_apply.ts';
import { votersOnly } from '../../raft/configuration.ts';
import { type Entry, EntryKind } from '../../raft/message.ts';
import { MemoryTableStore } from '../../state/store/memory_store.ts';
import { Applier } from './applier.ts';

it('allows time for each key once, however many entries would delete it', () => {
  const { keysMin, keyMs } = longApplyLimits;
  const applier = new Applier(new MemoryTableStore(), {}, () => votersOnly([]));
  const proposer = new Single();
  let index = 0;
  const entry = (request: Parameters<Single['encode']>[0]): Entry => {
    const data = proposer.encode(request, 1, ++index);
    return { index, term: 1, kind: EntryKind.normal, data };
  };
  for (let i = 0; i < keysMin; i++) {
    applier.apply([entry({ case: 'put', value: put(`k${i}`, '') })]);
  }
  const deletions = [1, 2, 3].map(() =>
    entry({ case: 'deleteRange', value: deleteRange('k', 'l') }),
  );
  expect(applier.applyMs(deletions)).toBe(keysMin * keyMs);
});
