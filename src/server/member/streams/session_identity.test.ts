import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import {
  frame,
  frameWith,
  operation,
  Platform,
  PUT,
  WATCH,
} from '../../../../test/support/member/fake_platform.ts';
import { ANYBODY } from '../../../../test/support/member/fake_service.ts';
import { admitAs } from '../../../shared/api/auth/admission.ts';
import { digestOf } from '../../../shared/api/clusters/access.ts';
import { SESSION_PATH } from '../../../shared/api/session/methods.ts';
import { ClientFrameWriter } from '../../../shared/api/session/request.ts';
import { limits } from '../../../shared/config.ts';

let platform: Platform;
let member: ReturnType<Platform['instance']>;

beforeEach(() => {
  vi.stubGlobal(
    'WebSocketPair',
    class {
      readonly 0 = {};
      readonly 1 = platform.socket.webSocket;
    },
  );
  vi.stubGlobal('Response', class {});
  platform = new Platform();
  member = platform.instance();
});
afterEach(() => vi.unstubAllGlobals());

/** Opens a session by a request with this token. */
function open(token: string | null): void {
  const context = { ...ANYBODY, token };
  member.sockets.accept({ delivery: 'socket', path: SESSION_PATH, context });
  member.start();
}

const send = (data: ArrayBuffer): void => member.sockets.received(platform.socket.webSocket, data);

it('executes each operation with the token of the preceding hello, even within a frame', () => {
  open(null);
  send(frameWith({ hello: { token: 'first' } }));
  const writer = new ClientFrameWriter();
  const put = (id: number): void => writer.operation(operation({ id, method: PUT }));
  const watch = (id: number): void => writer.operation(operation({ id, method: WATCH }));
  const hello = (token: string | null): void =>
    writer.hello({ version: 1, token, requireLeader: false });
  put(1);
  hello('second');
  watch(2);
  hello('third');
  put(3);
  hello(null);
  watch(4);
  send(writer.take().slice().buffer as ArrayBuffer);
  send(frame(operation({ id: 5, method: PUT })));
  expect(member.calls.map(({ token }) => token)).toEqual(['first', 'third', null]);
  const opened = member.service.record.filter((what) => what.startsWith('open'));
  expect(opened).toEqual(['open second', 'open null']);
});

it('uses the token of the connection for a hello without one, also after a hibernation', async () => {
  vi.useFakeTimers();
  open('opener');
  send(frameWith({ hello: { token: 'guest' } }));
  await vi.advanceTimersByTimeAsync(limits.socketSaveMs);
  vi.useRealTimers();
  member = platform.instance();
  member.start();
  send(frame(operation({ id: 1, method: PUT })));
  send(frameWith({ hello: {} }, operation({ id: 2, method: PUT })));
  expect(member.calls.map(({ token }) => token)).toEqual(['guest', 'opener']);
});

const VARIABLES = {
  EDGETCD_OPERATOR_TOKEN: 'operator',
  EDGETCD_CLUSTER_KEY: 'key',
  ETCD_AUTH_TOKEN: 'jwt,sign-method=HS256,priv-key=$SIGNING_KEY',
  SIGNING_KEY: 'signing',
};

it.each([
  ['operator', {}, true],
  ['operator', { EDGETCD_CLUSTER_KEY: 'new', ETCD_LOG_LEVEL: 'debug' }, true],
  ['operator', { EDGETCD_OPERATOR_TOKEN: 'new' }, false],
  ['operator', { EDGETCD_OPERATOR_TOKEN: undefined }, false],
  ['operator', { EDGETCD_CLUSTERS: 'off' }, false],
  ['key', { EDGETCD_OPERATOR_TOKEN: 'new' }, true],
  ['key', { EDGETCD_CLUSTER_KEY: 'new' }, false],
  [null, { EDGETCD_CLUSTER_KEY: 'new' }, true],
  [null, { SIGNING_KEY: 'new' }, false],
])('after a deploy, the socket of the secret %s with %j stays: %s', (secret, changed, stays) => {
  member = platform.instance(VARIABLES);
  const admission = secret ? { ...admitAs('root'), secret: digestOf(secret) } : undefined;
  const context = { ...ANYBODY, admission };
  member.sockets.accept({ delivery: 'socket', path: SESSION_PATH, context });
  expect(platform.instance({ ...VARIABLES, ...changed }).sockets.count).toBe(Number(stays));
});
