import { create, fromBinary } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { schedule } from '../../../../test/support/member/fake_service.ts';
import { POLL } from '../../../../test/support/polls.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { type WatchResponse, WatchResponseSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { encodeJson } from '../../../shared/api/json/json.ts';
import { limits } from '../../../shared/config.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { HttpSink, jsonLines } from './http_sink.ts';
import { serverSentEvents } from './server_sent_events.ts';
import { SessionSink } from './session_sink.ts';
import { StreamingResponse } from './streaming_response.ts';
import { WebSocketSink } from './websocket_sink.ts';

function responseOf(keys: string, fragment = false): WatchResponse {
  const events = [...keys].map((key) => ({ kv: { key: utf8(key), modRevision: 7n } }));
  return create(WatchResponseSchema, { header: { revision: 7n }, watchId: 1n, events, fragment });
}

const jsonOf = (response: WatchResponse): string => encodeJson(WatchResponseSchema, response);

const PARTS = [
  responseOf('ab', true),
  responseOf('c', true),
  responseOf('d', true),
  responseOf('e'),
];
const WHOLE = responseOf('abcde');

describe.each([
  ['lines', jsonLines],
  ['server-sent events', serverSentEvents('{}')],
])('the parts of a response in %s', (_name, format) => {
  function open(): { sink: HttpSink; text: () => Promise<string> } {
    const response = new StreamingResponse(() => ({}), 0);
    const taken = response.takeResponse();
    return { sink: new HttpSink(response, format), text: async () => (await taken).text() };
  }

  it.each([false, true])('are the same frame as the whole, with text: %s', async (withText) => {
    const [parts, whole] = [open(), open()];
    for (const part of PARTS) parts.sink.sendPart(part, withText, 1);
    whole.sink.send(WatchResponseSchema, WHOLE, withText);
    for (const { sink } of [parts, whole]) sink.end(null);
    expect(await parts.text()).toBe(await whole.text());
  });

  it('are one chunk up to its limit, which no heartbeat interrupts', async () => {
    const { sink, text } = open();
    const sizes = PARTS.map((part) => {
      sink.sendHeartbeat(part === PARTS[1] ? limits.streamHeartbeatMs : 0);
      return sink.sendPart(part, false, 1_000);
    });
    sink.end(null);
    const frame = format.frame(jsonOf(WHOLE), WHOLE);
    expect([sizes, await text()]).toEqual([[0, 0, 0, frame.length], format.blank + frame]);
  });

  it('have no new line between them', async () => {
    const { sink, text } = open();
    sink.sendPart(responseOf('a', true), false, 1);
    const read = text();
    await expect.poll(() => sink.bufferedBytes, POLL).toBe(0);
    for (const i of [1, 2]) sink.sendHeartbeat(i * limits.streamHeartbeatMs);
    sink.sendPart(responseOf('b'), false, 1);
    sink.end(null);
    expect(await read).toContain('}} ,{"kv"');
  });

  it('break off the body if the last one does not come', async () => {
    const [dropped, ended] = [open(), open()];
    for (const { sink } of [dropped, ended]) sink.sendPart(responseOf('a', true), false, 1);
    dropped.sink.dropParts();
    ended.sink.end(EtcdError.of('stopped'));
    for (const { text } of [dropped, ended]) await expect(text()).rejects.toThrow();
  });
});

describe.each([
  ['are one message up to its limit', 1_000, [WHOLE]],
  ['are fragments beyond it', 1, PARTS],
])('the parts of a response %s', (_name, bytesMax, expected) => {
  it('on a WebSocket', () => {
    const sent: string[] = [];
    const sink = new WebSocketSink(
      { send: (text) => sent.push(text), close: () => {} },
      () => 0,
      schedule,
    );
    for (const part of PARTS) sink.sendPart(part, false, bytesMax);
    expect(sent).toEqual(expected.map((each) => `{"result":${jsonOf(each)}}`));
  });

  it('in a session', () => {
    const sent: WatchResponse[] = [];
    const sink = new SessionSink(1, {
      answer: (_sink, bytes) => sent.push(fromBinary(WatchResponseSchema, bytes)),
      finish: () => {},
      cutOff: () => {},
    });
    for (const part of PARTS) sink.sendPart(part, false, bytesMax);
    expect(sent.map(jsonOf)).toEqual(expected.map(jsonOf));
  });
});
