import { beforeEach, describe, expect, test } from 'vitest';
import type { AppendRequest } from '../../raft/message.ts';
import type { Ready } from '../../raft/ready.ts';
import { type Turn, TurnScheduler } from './turn_scheduler.ts';

const append: AppendRequest = {
  ...{ type: 'append', from: 'a', to: 'b', term: 1, epoch: 1, prevIndex: 1, prevTerm: 1 },
  ...{ entries: [], commit: 1, round: 1, quiesce: false },
};
const entry = { index: 2, term: 1, kind: 0 as const, data: new Uint8Array() };
const persist = { sequence: 1, hardState: null, entries: [entry], snapshot: null, commit: 1 };

/** A leader's turn with one append of the entries that it is about to write. */
function turnWith(ready: Partial<Ready>, rest: Partial<Turn> = {}): Turn {
  const nothing = {
    committedEntries: [],
    isLongApply: false,
    readStates: [],
    readFailures: [],
    droppedProposals: [],
    snapshotTargets: [],
  };
  const base = { messages: [append], messagesAfterAppend: [], persist, softState: null };
  const all: Ready = { ...nothing, ...base, deadlineMs: null, hasMore: false, ...ready };
  const leader = { role: 'leader' as const };
  return {
    nowMs: 0,
    ...leader,
    ready: all,
    peerRequests: [],
    afterEpoch: null,
    compacted: null,
    ...rest,
  };
}

let endOfEvent: (() => void)[];
let laterEvents: (() => void)[];
let alarms: (number | null)[];
let steps: string[];
let turn: Turn;
let scheduler: TurnScheduler;

function finishEvent(): void {
  for (const run of endOfEvent.splice(0)) run();
}

/** Finishes this event, and runs those that are due after it. */
function runEvents(): void {
  finishEvent();
  for (const run of laterEvents.splice(0)) {
    run();
    finishEvent();
  }
}

beforeEach(() => {
  [endOfEvent, laterEvents, alarms, steps] = [[], [], [], []];
  turn = turnWith({ messages: [] });
  const environment = {
    soon: (callback: () => void) => void endOfEvent.push(callback),
    defer: (callback: () => void) => void laterEvents.push(callback),
    setAlarm: (atMs: number | null) => void alarms.push(atMs),
  };
  scheduler = new TurnScheduler(environment, {
    begin: () => {
      steps.push('begin');
      return turn;
    },
    complete: () => void steps.push('complete'),
    guard: (work) => work(),
  });
});

describe('a turn runs', () => {
  test('once at the end of the event, however often it was scheduled', () => {
    scheduler.open();
    scheduler.schedule();
    scheduler.schedule();
    scheduler.schedule(true);
    expect(steps).toEqual([]);
    finishEvent();
    expect(steps).toEqual(['begin', 'complete']);
    expect(laterEvents).toEqual([]);
  });

  test('in a later event for concurrent clients', () => {
    scheduler.open();
    scheduler.schedule(true);
    scheduler.schedule(true);
    finishEvent();
    expect(steps).toEqual([]);
    runEvents();
    expect(steps).toEqual(['begin', 'complete']);
  });

  test('at the end of the event if anything else arrives after their requests', () => {
    scheduler.open();
    scheduler.schedule(true);
    scheduler.schedule();
    finishEvent();
    expect(steps).toEqual(['begin', 'complete']);
    runEvents();
    expect(steps).toHaveLength(2);
  });

  test('only after the member has started', () => {
    scheduler.schedule();
    runEvents();
    expect(steps).toEqual([]);
    scheduler.open();
    runEvents();
    expect(steps).toEqual(['begin', 'complete']);
  });

  test('never after the member has stopped', () => {
    scheduler.open();
    scheduler.schedule();
    scheduler.stop();
    scheduler.schedule();
    runEvents();
    expect(steps).toEqual([]);
    expect(alarms).toEqual([null]);
  });
});

test('the alarm has the earliest time, and moves only forward', () => {
  scheduler.setAlarm([null, 30, 20, null]);
  scheduler.alarmNoLaterThan(25);
  scheduler.alarmNoLaterThan(10);
  scheduler.setAlarm([null]);
  scheduler.setAlarm([]);
  scheduler.alarmNoLaterThan(5);
  expect(alarms).toEqual([20, 10, null, null, 5]);
});

describe('a turn is completed', () => {
  const long = { persist: null, committedEntries: [entry], isLongApply: true };
  test('in a later event before a long apply, and no other turn begins before', () => {
    turn = turnWith(long);
    scheduler.open();
    scheduler.schedule();
    finishEvent();
    scheduler.schedule();
    finishEvent();
    expect(steps).toEqual(['begin']);
    runEvents();
    expect(steps).toEqual(['begin', 'complete', 'begin']);
  });

  const request = { from: 'b', wait: 'turn' as const, reply: () => {}, sinceMs: 0 };
  test.each<[string, Turn]>([
    ['only replicates', turnWith({})],
    ['responds to a peer', turnWith(long, { peerRequests: [request] })],
    ['writes its epoch', turnWith(long, { afterEpoch: [] })],
  ])('in the same event if the member %s', (_, given) => {
    turn = given;
    scheduler.open();
    scheduler.schedule();
    finishEvent();
    expect(steps).toEqual(['begin', 'complete']);
  });
});
