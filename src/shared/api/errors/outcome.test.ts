import { describe, expect, it } from 'vitest';
import { isRefusal } from './classify.ts';
import { Code, ERRORS, type ErrorName, EtcdError } from './error.ts';
import { outcomeOfError, outcomeOfPlatformError } from './outcome.ts';

describe('the outcome of an error response', () => {
  it.each([
    ['keyNotFound', 'none'],
    ['noSpace', 'none'],
    ['noLeader', 'none'],
    ['tooManyRequests', 'none'],
    ['tooManyWrites', 'none'],
    ['timeout', 'unknown'],
    ['leaderChanged', 'unknown'],
    ['stopped', 'unknown'],
    ['deadlineExceeded', 'unknown'],
    ['internal', 'unknown'],
  ] as const)('%s is %s', (name, outcome) => {
    expect(outcomeOfError(EtcdError.of(name))).toBe(outcome);
  });

  it('lets a client retry after a full queue, but not after a request that is too large', () => {
    const texts = [ERRORS.tooManyWrites[1], 'etcdserver: too many requests in one message'];
    expect(texts.map(isRefusal)).toEqual([true, false]);
  });

  it('is none if the server says that it did nothing', () => {
    const starting = new EtcdError(Code.unavailable, 'etcdserver: the member is starting');
    expect([outcomeOfError(starting), outcomeOfError(starting, true)]).toEqual(['unknown', 'none']);
  });

  it.each(Object.keys(ERRORS) as ErrorName[])('%s is unknown after an effect', (name) => {
    const error = EtcdError.of(name).afterEffect();
    expect([outcomeOfError(error), error.message]).toEqual(['unknown', ERRORS[name][1]]);
  });
});

describe('the outcome of a call to an object', () => {
  it.each([
    'Too many requests queued.',
    'Too much data queued.',
    'Requests queued for too long.',
    'Too many requests for the same object within a 10 second window.',
  ])('is none only if the platform has dropped it: %s', (reason) => {
    const outcomeOf = (marks: object) =>
      outcomeOfPlatformError(
        Object.assign(new Error(`Durable Object is overloaded. ${reason}`), marks),
      );
    expect(outcomeOf({ overloaded: true })).toBe('none');
    expect(outcomeOf({ overloaded: true, durableObjectReset: true })).toBe('unknown');
    expect(outcomeOf({ overloaded: true, remote: true })).toBe('unknown');
    expect(outcomeOf({ retryable: true })).toBe('unknown');
  });

  it('is unknown if something else than an error was thrown', () => {
    expect(outcomeOfPlatformError(null)).toBe('unknown');
  });
});
