import { expect, it } from 'vitest';
import { detailOf, type ErrorClass, hasClass, isError, isRefusal } from './classify.ts';
import { LOGIN_ADVICE, WATCH_LIMIT } from './client_errors.ts';
import { ERRORS, EtcdError } from './error.ts';
import { LIMIT_ERRORS } from './limit_errors.ts';

// The literal texts are those that etcd and earlier releases send, so they must never change.
it.each<[string, ErrorClass]>([
  ['etcdserver: too many requests: this member has a limit of 5 watches', 'watchLimit'],
  ['edgetcd: too many requests for this cluster: its limit is 5 per second', 'refused'],
  ['edgetcd: this deployment is closed: set the secret', 'closed'],
  ['etcdserver: request timed out', 'timedOut'],
  ['etcdserver: request timed out, possibly due to connection lost', 'timedOut'],
  [`etcdserver: user name is empty${LOGIN_ADVICE}`, 'noToken'],
  ['etcdserver: revision of auth store is old', 'staleToken'],
  ['etcdserver: authentication failed, invalid user ID or password', 'wrongPassword'],
  ['etcdserver: permission denied', 'denied'],
])('classifies "%s" as %s', (message, name) => {
  expect(hasClass(message, name)).toBe(true);
});

it('takes every limit but that of watches for a refusal', () => {
  expect(Object.values(LIMIT_ERRORS).filter(([, text]) => !isRefusal(text))).toEqual([]);
  expect(isRefusal(`${WATCH_LIMIT} 5 watches`)).toBe(false);
});

it('ignores a known text that a message only quotes', () => {
  expect(hasClass('the key etcdserver: permission denied has no lease', 'denied')).toBe(false);
});

it('tells an error from one with a detail', () => {
  const plain = EtcdError.of('noSpace');
  const errors = [plain, plain.withDetail('why')];
  expect([...errors, null].map((each) => isError(each, ERRORS.noSpace))).toEqual([
    true,
    false,
    false,
  ]);
  expect(errors.map(({ message }) => detailOf(message, ERRORS.noSpace))).toEqual([null, 'why']);
});
