import { Socket } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { ANONYMOUS } from '../../shared/api/call.ts';
import { methodOf } from '../../shared/api/methods.ts';
import { must } from '../../shared/lib/assert.ts';
import { FixedEndpoints } from './endpoints.ts';
import { SessionPool } from './session_pool.ts';

it('keeps calls out of the sessions of streams, which a hibernation may close', () => {
  let sessions = 0;
  const dial = () => {
    sessions++;
    return new Socket();
  };
  const pool = new SessionPool(new FixedEndpoints(['http://member'], dial));
  onTestFinished(() => pool.close());
  const counts = ['lease/keepalive', 'election/observe', 'kv/put', 'kv/range'].map((name) => {
    const method = must(methodOf(`/v3/${name}`), 'a method has this path');
    const call = pool.open(method, ANONYMOUS, { message: () => {}, end: () => {} });
    call.send(new Uint8Array(0));
    if (method.kind !== 'bidi_streaming') call.finish();
    return sessions;
  });
  expect(counts).toEqual([1, 1, 2, 2]);
});
