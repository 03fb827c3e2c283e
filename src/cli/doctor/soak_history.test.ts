import { expect, it } from 'vitest';
import { faultsOf, type Seen } from './soak_history.ts';

/** `event a 1`, `read a 1 [length of the history at its start]`, or an outcome with a value. */
function seenOf(text: string, at: number): Seen {
  const [kind, value = '', version = 0, after = at] = text.split(' ');
  if (kind === 'event' || kind === 'read') return { kind, value, version: +version, after: +after };
  return { kind: 'write', value, outcome: kind as 'none' };
}

it.each([
  ['unknown a, unknown b, none c, event b 1, read b 1', ''],
  ['event a 1, acknowledged b, read a 1 1, event b 2', ''],
  ['event a 1, acknowledged b, read a 1, event b 2', 'a stale read'],
  ['read b 2, read a 1, event a 1, event b 2', 'a stale read'],
  ['acknowledged a, unknown b, event b 1, read b 1', 'a lost write'],
  ['unknown a, unknown b, event a 1, event a 2', 'a doubled write'],
  ['none a, event a 1', 'a refused write'],
  ['acknowledged a, acknowledged b, event b 2', 'a missed event'],
  ['event a 1, acknowledged b, read b 2', 'a missed event'],
  ['event a 1, event a 1', 'an event out of order'],
  ['event a 1, read b 1', 'a wrong read'],
])('%s has the fault "%s"', (history, fault) => {
  const faults = faultsOf(history.split(', ').map(seenOf));
  expect(faults.map((it) => it.split(':')[0]).join()).toBe(fault);
});
