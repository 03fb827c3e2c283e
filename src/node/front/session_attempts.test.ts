import { expect, it } from 'vitest';
import { EtcdError } from '../../shared/api/errors/error.ts';
import { methodOf } from '../../shared/api/methods.ts';
import { Action } from '../../shared/api/session/request.ts';
import type { Answer } from '../../shared/api/session/response.ts';
import { Hedges } from '../../shared/api/silence.ts';
import { must } from '../../shared/lib/assert.ts';
import { EMPTY_BYTES } from '../../shared/lib/bytes.ts';
import { SessionAttempts } from './session_attempts.ts';
import type { Operation, SessionClient } from './session_client.ts';

const RENEWED = { failure: null, more: true } as Answer;

/** A stream of keepalives whose member has stalled. */
function stalledStream(hedges = new Hedges()) {
  const attempts: Operation[] = [];
  const answers: Answer[] = [];
  const watches = new Set<() => boolean>();
  const connect = () =>
    ({
      begin: (_number: number, _request: never, _ms: number, to: Operation) => attempts.push(to),
      watch: (_method: never, _needsLeader: boolean, silent: () => boolean) => {
        watches.add(silent);
        return () => watches.delete(silent);
      },
      more: () => {},
      cancel: () => {},
    }) as unknown as SessionClient;
  const method = must(methodOf('/v3/lease/keepalive'), 'a method has this path');
  const stream = new SessionAttempts(
    { method, timeoutMs: 0, action: Action.send },
    { answered: (answer) => answers.push(answer), lost: () => expect.fail('the stream has ended') },
    { hedges, needsLeader: false, exist: () => true, connect },
  );
  stream.begin(connect(), EMPTY_BYTES);
  const staySilent = (): void => {
    for (const silent of [...watches]) if (silent()) watches.delete(silent);
  };
  return { stream, attempts, answers, staySilent };
}

it.each(['noLeader', 'timeout', 'tooManyStreamRequests'] as const)(
  'keepalives leave a stalled member although their second attempt fails with %s',
  (name) => {
    const { attempts, answers, staySilent } = stalledStream();
    staySilent();
    attempts[1]?.answered({ ...RENEWED, more: false, failure: EtcdError.of(name) });
    expect(attempts).toHaveLength(2);
    staySilent();
    attempts[2]?.answered(RENEWED);
    expect(answers).toEqual([RENEWED]);
  },
);

it('keepalives earn second attempts at a port that has no other calls', () => {
  const hedges = new Hedges();
  while (hedges.take());
  const { stream, attempts, staySilent } = stalledStream(hedges);
  staySilent();
  expect(attempts).toHaveLength(1);
  for (let i = 0; i < 10; i++) stream.more(EMPTY_BYTES);
  staySilent();
  expect(attempts).toHaveLength(2);
});

it('a long election uses up no second attempts', () => {
  const { attempts, staySilent } = stalledStream();
  for (let i = 1; i < 10; i++) {
    staySilent();
    attempts[i]?.answered({ ...RENEWED, more: false, failure: EtcdError.of('noLeader') });
  }
  expect(attempts).toHaveLength(10);
});
