import { create } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { WatchResponseSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../shared/config.ts';
import { textOf } from '../../../shared/lib/bytes.ts';
import { HttpSink, jsonLines } from './http_sink.ts';
import { StreamingResponse } from './streaming_response.ts';

const HEADERS = { 'x-begun': 'yes' };

function setUp() {
  const answer = new StreamingResponse(() => HEADERS, 0);
  let response: Response | null = null;
  const taken = answer.takeResponse();
  void taken.then((given) => {
    response = given;
  });
  const gone: string[] = [];
  answer.whenGone(() => gone.push('gone'));
  return { answer, taken, outlet: new HttpSink(answer, jsonLines), gone, response: () => response };
}

const turn = () => new Promise((resolve) => setTimeout(resolve, 0));

async function readerOf(taken: Promise<Response>) {
  const { body } = await taken;
  const reader = (body as ReadableStream<Uint8Array>).getReader();
  return {
    cancel: () => reader.cancel(),
    next: async () => {
      const { done, value } = await reader.read();
      return done ? null : textOf(value);
    },
  };
}

describe('the response headers', () => {
  it('are sent with the first frame', async () => {
    const { outlet, response } = setUp();
    await turn();
    expect(response()).toBeNull();
    outlet.frame('{"a":1}', null);
    await turn();
    expect(response()).toMatchObject({ status: 200 });
    expect(response()?.headers.get('x-begun')).toBe('yes');
  });

  it('are sent at the end if there is no frame', async () => {
    const { taken, outlet } = setUp();
    outlet.end(null);
    const response = await taken;
    expect([response.status, await response.text()]).toEqual([200, '']);
  });

  it('have the status of an error if there is no frame before it', async () => {
    const { taken, outlet } = setUp();
    outlet.end(EtcdError.of('noLeader'));
    const response = await taken;
    expect(response.status).toBe(503);
    expect(await response.json()).toMatchObject({ error: { grpc_code: 14, http_code: 503 } });
  });

  it('have the status of a malformed request, with a unary error body', async () => {
    const { taken, outlet } = setUp();
    outlet.malformed(EtcdError.of('keyNotProvided'));
    const response = await taken;
    expect(response.status).toBe(400);
    expect(await response.json()).toMatchObject({ code: 3, error: expect.any(String) });
  });
});

describe('the response body', () => {
  it('has a chunk for each frame, and then an error without a newline', async () => {
    const { taken, outlet } = setUp();
    outlet.frame('{"a":1}', null);
    outlet.frame('{"a":2}', null);
    outlet.end(EtcdError.of('noLeader'));
    outlet.frame('{"a":3}', null);
    const reader = await readerOf(taken);
    expect(await reader.next()).toBe('{"result":{"a":1}}\n');
    expect(await reader.next()).toBe('{"result":{"a":2}}\n');
    expect(await reader.next()).toMatch(/^\{"error":\{"grpc_code":14,.*\}\}$/);
    expect(await reader.next()).toBeNull();
  });

  it('reports its buffered bytes, and when they are read', async () => {
    const { taken, answer } = setUp();
    const text = 'a'.repeat(limits.streamHighWaterBytes);
    for (let i = 0; i < 3; i++) answer.write(text);
    expect(answer.bufferedBytes).toBe(3 * text.length);
    const record: string[] = [];
    answer.drained(() => record.push('drained'));
    const reader = await readerOf(taken);
    await reader.next();
    await reader.next();
    await turn();
    expect(record).toEqual([]);
    await reader.next();
    await turn();
    expect(record).toEqual(['drained']);
    answer.drained(() => record.push('at once, but not within the call'));
    expect(record).toHaveLength(1);
    await turn();
    expect(record).toHaveLength(2);
  });

  it('ends when the client stops reading', async () => {
    const { taken, answer, gone } = setUp();
    answer.write('a');
    await (await readerOf(taken)).cancel();
    expect(gone).toEqual(['gone']);
    answer.write('b');
    expect(answer.bufferedBytes).toBe(0);
  });

  it('ends once when the request is aborted', async () => {
    const { answer, gone } = setUp();
    answer.hungUp();
    answer.hungUp();
    answer.cutOff();
    expect(gone).toEqual(['gone']);
    const late: string[] = [];
    answer.whenGone(() => late.push('told'));
    expect(late).toEqual(['told']);
  });

  it('is aborted when its client is disconnected', async () => {
    const { taken, answer, gone } = setUp();
    answer.write('a');
    const reader = await readerOf(taken);
    answer.cutOff();
    await expect(reader.next()).rejects.toThrow('the client does not read');
    expect(gone).toEqual(['gone']);
  });
});

describe('a heartbeat', () => {
  const { streamHeartbeatMs, streamStallMs } = limits;

  it('is a blank line after a silent interval, and sends the headers if necessary', async () => {
    const { taken, answer, response } = setUp();
    answer.sendHeartbeat(streamHeartbeatMs - 1);
    await turn();
    expect(response()).toBeNull();
    answer.sendHeartbeat(streamHeartbeatMs);
    const reader = await readerOf(taken);
    expect(await reader.next()).toBe('\n');
  });

  it('is not sent while there are frames', async () => {
    const { taken, answer } = setUp();
    answer.write('a');
    const reader = await readerOf(taken);
    await reader.next();
    answer.sendHeartbeat(streamHeartbeatMs - 1);
    answer.sendHeartbeat(streamHeartbeatMs + 1);
    answer.write('b');
    expect(await reader.next()).toBe('b');
    answer.sendHeartbeat(2 * streamHeartbeatMs);
    answer.sendHeartbeat(3 * streamHeartbeatMs - 1);
    answer.write('c');
    expect(await reader.next()).toBe('c');
  });

  it.each([
    ['probe', ['{"result":{"header":{"revision":"7"},"watch_id":"-1"}}\n']],
    ['nothing', []],
  ] as const)('gives way to %s for a client of etcd', async (whenIdle, expected) => {
    const { taken, answer, outlet: sink } = setUp();
    answer.whenIdle = whenIdle;
    const created = create(WatchResponseSchema, { header: { revision: 7n }, created: true });
    sink.send(WatchResponseSchema, created);
    const reader = await readerOf(taken);
    await reader.next();
    for (let ms = 0; ms < limits.streamProbeMs; ms += 1_000) sink.sendHeartbeat(ms);
    expect(sink.bufferedBytes).toBe(0);
    sink.sendHeartbeat(limits.streamProbeMs);
    sink.end(null);
    for (const chunk of [...expected, null]) expect(await reader.next()).toBe(chunk);
  });

  it('is not replaced by a long silence while the member is full', () => {
    const { answer } = setUp();
    answer.whenIdle = 'probe';
    answer.sendHeartbeat(streamHeartbeatMs, true);
    expect(answer.bufferedBytes).toBe(1);
  });

  it('is repeated', async () => {
    const { taken, answer } = setUp();
    answer.write('a');
    const reader = await readerOf(taken);
    await reader.next();
    for (let i = 1; i <= 4; i++) answer.sendHeartbeat(i * streamHeartbeatMs);
    expect(await reader.next()).toBe('\n');
    answer.sendHeartbeat(10 * streamHeartbeatMs);
    answer.sendHeartbeat(11 * streamHeartbeatMs);
    expect(await reader.next()).toBe('\n');
  });

  it('ends a response that the client has not read for a long time', async () => {
    const { taken, answer, gone } = setUp();
    const text = 'a'.repeat(2 * limits.streamHighWaterBytes);
    answer.sendHeartbeat(1_000);
    answer.write(text);
    answer.write(text);
    answer.sendHeartbeat(streamStallMs + 999);
    const reader = await readerOf(taken);
    await reader.next();
    answer.sendHeartbeat(streamStallMs + 2_000);
    answer.sendHeartbeat(2 * streamStallMs + 1_999);
    expect(gone).toEqual([]);
    answer.sendHeartbeat(2 * streamStallMs + 2_000);
    expect(gone).toEqual(['gone']);
  });
});
