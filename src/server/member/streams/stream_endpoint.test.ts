import { expect, it, vi } from 'vitest';
import { StreamingMember, schedule } from '../../../../test/support/member/fake_service.ts';
import { limits } from '../../../shared/config.ts';
import { AccessVariables } from '../../settings/access_variables.ts';
import { StreamEndpoint } from './stream_endpoint.ts';

/** A socket of an earlier instance, with a watch that this instance continues. */
class ResumedSocket {
  readonly record: string[] = [];

  send(text: string): void {
    this.record.push(text);
  }

  close(): void {}
  serializeAttachment(): void {}

  deserializeAttachment(): unknown {
    const context = { token: null, timeoutMs: null, requireLeader: false };
    return { path: '/v3/watch', context, phase: 'saved', session: 'kept' };
  }
}

it('a superseded instance ignores messages of clients', () => {
  const socket = new ResumedSocket();
  const webSocket = socket as unknown as WebSocket;
  const member = new StreamingMember();
  let isReplaced = false;
  const platform = {
    acceptWebSocket: () => {},
    getWebSockets: () => [webSocket],
    getWebSocketAutoResponseTimestamp: () => null,
  };
  const checkCurrent = () => {
    if (isReplaced) throw new Error('replaced');
  };
  let nowMs = 0;
  const streams = new StreamEndpoint(
    platform,
    checkCurrent,
    { nowMs: () => nowMs, schedule },
    new AccessVariables({}),
  );
  streams.start(member.dispatcher, null);
  const { service } = member;
  service.onReceive = () => service.send(3n);
  streams.received(webSocket, '{"cancel_request":{"watch_id":"3"}}');
  const before = [...service.record];
  expect(before).toEqual(['resume "kept"', 'receive cancelRequest']);
  expect(socket.record).toEqual(['{"result":{"watch_id":"3"}}']);
  isReplaced = true;
  nowMs += limits.streamCheckMs;
  expect(() => streams.received(webSocket, '{"progress_request":{}}')).toThrow('replaced');
  expect(service.record).toEqual(before);
  expect(socket.record).toHaveLength(1);
});

it('throws no exception at a request whose client leaves before its body is read', async () => {
  const platform = {
    acceptWebSocket: () => {},
    getWebSockets: () => [],
    getWebSocketAutoResponseTimestamp: () => null,
  };
  const clock = { nowMs: () => 0, schedule };
  const streams = new StreamEndpoint(platform, () => {}, clock, new AccessVariables({}));
  streams.start(new StreamingMember().dispatcher, null);
  const request = new Request('http://member.example/');
  vi.spyOn(request, 'arrayBuffer').mockRejectedValue(new TypeError('client disconnected'));
  const context = { token: null, timeoutMs: null, requireLeader: false };
  const call = { delivery: 'wait', path: '/v3/lock/lock', context } as const;
  expect((await streams.fetch(request, call)).status).toBe(503);
});
