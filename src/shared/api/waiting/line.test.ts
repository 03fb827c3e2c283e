import { describe, expect, it } from 'vitest';
import { limits } from '../../config.ts';
import { Code, type EtcdError } from '../errors/error.ts';
import { Line, type LineRules, type Waiter } from './line.ts';

const refusal = 'tooManyLongReads';

describe.each(['together', 'arrival', 'timeLeft'] as const)('a line in the order %s', (order) => {
  function setUp(bounds: Partial<LineRules> = {}) {
    const line = new Line<Waiter & { name: string }>({ countMax: 9, refusal, order, ...bounds });
    const ended: Record<string, Code> = {};
    const add = (name: string, own: Partial<Waiter> = {}) => {
      const reject = ({ code }: EtcdError) => Object.assign(ended, { [name]: code });
      line.add({ name, caller: { timeoutMs: 60_000 }, arrivedMs: 0, bytes: 1, reject, ...own });
    };
    return { line, ended, add, names: () => line.takeAll().map(({ name }) => name) };
  }

  it.each([{ countMax: 2 }, { bytesMax: 2 }])('lets urgent calls pass the bound %o', (bounds) => {
    const { line, ended, add, names } = setUp(bounds);
    for (const name of 'abc') add(name);
    for (const name of 'uv') add(name, { isUrgent: true });
    line.review(1);
    expect([ended, line.bytes]).toEqual([{ c: Code.resourceExhausted }, 4]);
    expect([names(), line.bytes]).toEqual([['u', 'v', 'a', 'b'], 0]);
  });

  it('has a bound for urgent calls too', () => {
    const { ended, add } = setUp({ countMax: 0 });
    for (let i = 0; i <= limits.urgentPlaces; i++) add(`${i}`, { isUrgent: true });
    expect(Object.keys(ended)).toEqual([`${limits.urgentPlaces}`]);
  });

  it('ends a call at its deadline, and when its caller has left', () => {
    const { line, ended, add, names } = setUp();
    add('late', { caller: { timeoutMs: 3_000 } });
    add('gone', { caller: { timeoutMs: null, hasLeft: () => true } });
    add('patient');
    line.review(3_000);
    expect([ended, line.bytes]).toEqual([{ late: Code.deadlineExceeded, gone: Code.canceled }, 1]);
    expect(names()).toEqual(['patient']);
  });

  it('refuses only a call that waits for others, after two thirds of its time', () => {
    const { line, add, names } = setUp();
    add('plain');
    add('urgent', { isUrgent: true });
    line.review(40_000);
    expect(line.length).toBe(2);
    line.review(59_999);
    expect(names()).toEqual(order === 'together' ? ['urgent', 'plain'] : ['urgent']);
  });
});

it('serves at its full rate under three times as many calls, and new ones at once', () => {
  const line = new Line({ countMax: 10_000, refusal, order: 'timeLeft' });
  const codes = new Set<number>();
  const reject = ({ code }: EtcdError) => codes.add(code);
  const waitsMs: number[] = [];
  for (let arrivedMs = 0; arrivedMs < 30_000; arrivedMs += 100) {
    for (let i = 0; i < 3; i++) line.add({ caller: { timeoutMs: 9_000 }, arrivedMs, reject });
    line.review(arrivedMs);
    waitsMs.push(arrivedMs - (line.take()?.arrivedMs ?? Number.NaN));
  }
  expect(waitsMs.slice(0, 4)).toEqual([0, 100, 200, 200]);
  expect(Math.max(...waitsMs)).toBe(3_000);
  expect(new Set(waitsMs.slice(100))).toEqual(new Set([0]));
  expect([...codes]).toEqual([Code.resourceExhausted]);
  line.review(33_600);
  expect(line.length).toBe(0);
  line.add({ caller: { timeoutMs: 9_000 }, arrivedMs: 40_000, reject });
  line.review(46_000);
  expect(line.length).toBe(1);
});
