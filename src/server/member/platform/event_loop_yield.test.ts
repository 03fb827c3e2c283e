import { expect, test } from 'vitest';
import { EventLoopYield } from './event_loop_yield.ts';

function turnstile() {
  const events: (() => void)[] = [];
  return { events, gate: new EventLoopYield((callback) => void events.push(callback)) };
}

test('a single call does not wait', () => {
  const { gate, events } = turnstile();
  for (let i = 0; i < 15; i++) {
    expect(gate.begin()).toBeNull();
    gate.end();
  }
  expect(events).toHaveLength(0);
});

test('concurrent calls wait for the same event', async () => {
  const { gate, events } = turnstile();
  expect(gate.begin()).toBeNull();
  const waiting = [gate.begin(), gate.begin(), gate.begin()];
  expect(new Set(waiting).size).toBe(1);
  expect(events).toHaveLength(1);
  events[0]?.();
  await Promise.all(waiting);
  gate.begin();
  expect(events).toHaveLength(2);
});

test('every sixteenth single call yields to the event loop', async () => {
  const { gate, events } = turnstile();
  const waits: boolean[] = [];
  for (let i = 0; i < 48; i++) {
    const event = gate.begin();
    waits.push(event !== null);
    events.shift()?.();
    await event;
    gate.end();
  }
  expect(waits.filter(Boolean)).toHaveLength(3);
});
