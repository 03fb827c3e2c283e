import { expect, it } from 'vitest';
import {
  current,
  FROM,
  GUARDED,
  kvReleaseOf,
  pageOf,
  start,
  TO,
} from '../support/testing/kv_move.ts';
import { withPrevious } from './release.ts';

/** 0.8.0 has no record of a copy, no queue of writes, and no tag in its cursors. */
const earlier = await withPrevious(kvReleaseOf, 'f413e47');
const HOUR_MS = 3_600_000;

it.each([
  ['before the copy', 0],
  ['after the copy', 1],
  ['after the switch', 2],
  ['without the namespace', 3],
  ['on the way back', 4],
])('a move from Workers KV goes on after an upgrade %s', async (_, upgradeAt) => {
  const app = start(FROM, {}, { members: 3, release: earlier });
  const { old, other, binding, clock } = app;
  const names = ['a', 'b', 'c', 'log'];
  for (const name of names) await old.put(name, '');
  const copy = async (from: string) =>
    expect(await app.copy(app.fetch, { from })).toEqual(new Map());
  const move = async () => {
    for (const [phase, stage] of [FROM, FROM, TO, {}, { EDGETCD_KV_TO: 'OTHER=kv/' }].entries()) {
      app.stage = stage;
      if (phase === 1) await copy('OLD_KV');
      const { cursor } = await pageOf(binding());
      if (phase === upgradeAt) app.deploy(current);
      const reads = old.calls.read;
      expect((await pageOf(binding(), cursor)).name).toBe('b');
      expect((await binding().list()).keys.map(({ name }) => name)).toEqual(names);
      await binding().put('log', `${await binding().get('log')}${phase}`);
      expect(old.calls.read - reads).toBe(stage === FROM ? 1 : 0);
    }
    await copy('OTHER');
  };
  await clock.hurry(move(), HOUR_MS);
  expect([await old.get('log'), await other.get('log')]).toEqual(['012', '01234']);
  expect((await other.list()).keys.map(({ name }) => name)).toEqual(names);
});

it('0.8.0 lists neither the record of a copy nor a queue, and follows a new cursor', async () => {
  const app = start(FROM, {}, { members: 3 });
  const { old, binding, clock } = app;
  for (const name of ['a', 'a!']) await old.put(name, '1');
  old.travel = () => app.pause(100);
  const rollBack = async () => {
    await app.copy();
    app.stage = TO;
    await Promise.all(['1', '2'].map((value) => binding(GUARDED).put('b', value)));
    const { cursor } = await pageOf(binding(GUARDED));
    // Three keys, the record, a mark and a queue.
    expect(await app.client().getAll().count()).toBe(6);
    app.deploy(earlier);
    expect((await binding().list()).keys).toEqual([{ name: 'a' }, { name: 'a!' }, { name: 'b' }]);
    expect((await pageOf(binding(), cursor)).name).toBe('a!');
    expect(await app.copy()).toEqual(new Map());
    expect((await old.list()).keys).toHaveLength(3);
  };
  await clock.hurry(rollBack(), HOUR_MS);
});
