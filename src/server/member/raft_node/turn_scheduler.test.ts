import { beforeEach, describe, expect, test } from 'vitest';
import { TurnScheduler } from './turn_scheduler.ts';

let endOfEvent: (() => void)[];
let laterEvents: (() => void)[];
let alarms: (number | null)[];
let steps: string[];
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
  const environment = {
    soon: (callback: () => void) => void endOfEvent.push(callback),
    defer: (callback: () => void) => void laterEvents.push(callback),
    setAlarm: (atMs: number | null) => void alarms.push(atMs),
  };
  scheduler = new TurnScheduler(environment, () => steps.push('turn'));
});

describe('a turn runs', () => {
  test('once at the end of the event, however often it was scheduled', () => {
    scheduler.open();
    scheduler.schedule();
    scheduler.schedule();
    scheduler.schedule(true);
    expect(steps).toEqual([]);
    finishEvent();
    expect(steps).toEqual(['turn']);
    expect(laterEvents).toEqual([]);
  });

  test('in a later event for concurrent clients', () => {
    scheduler.open();
    scheduler.schedule(true);
    scheduler.schedule(true);
    finishEvent();
    expect(steps).toEqual([]);
    runEvents();
    expect(steps).toEqual(['turn']);
  });

  test('at the end of the event if anything else arrives after their requests', () => {
    scheduler.open();
    scheduler.schedule(true);
    scheduler.schedule();
    finishEvent();
    expect(steps).toEqual(['turn']);
    runEvents();
    expect(steps).toHaveLength(1);
  });

  test('only after the member has started', () => {
    scheduler.schedule();
    runEvents();
    expect(steps).toEqual([]);
    scheduler.open();
    runEvents();
    expect(steps).toEqual(['turn']);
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

test('the alarm moves only forward', () => {
  scheduler.setAlarm(20);
  scheduler.alarmNoLaterThan(25);
  scheduler.alarmNoLaterThan(10);
  scheduler.setAlarm(Infinity);
  scheduler.alarmNoLaterThan(5);
  expect(alarms).toEqual([20, 10, null, 5]);
});
