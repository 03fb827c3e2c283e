import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { gzipSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { RawClient, until } from '../../../test/support/node/raw_client.ts';
import { EtcdError } from '../../shared/api/errors/error.ts';
import { limits } from '../../shared/config.ts';
import { GrpcServer } from './grpc_server.ts';
import { encodeHeaders, type Headers, HpackDecoder } from './http2/hpack.ts';
import { Flag, FrameType } from './http2/http2_frame.ts';
import type { ServerCall } from './server_call.ts';

const POST = { ':method': 'POST', ':scheme': 'http' };

let server: Server;
let client: RawClient;
let decoder: HpackDecoder;
let calls: ServerCall[];
let noted: string[];

beforeEach(async () => {
  [calls, noted, decoder] = [[], [], new HpackDecoder(65_536)];
  const grpc = new GrpcServer();
  grpc.register('/a.B/C', (call) => {
    calls.push(call);
    return {
      message: (bytes) => {
        if (bytes.length === 13) throw EtcdError.of('noLeader');
        noted.push(Buffer.from(bytes).toString());
      },
      finished: () => noted.push('finished'),
      cancelled: () => noted.push('cancelled'),
    };
  });
  server = createServer((socket) => grpc.take(socket)).listen(0, '127.0.0.1');
  await once(server, 'listening');
  client = new RawClient(connect((server.address() as AddressInfo).port, '127.0.0.1'));
  client.greet();
});
afterEach(() => {
  client.socket.destroy();
  server.close();
});

function begin(fields: Readonly<Record<string, string>> = {}): void {
  const all = { ...POST, ':path': '/a.B/C', 'content-type': 'application/grpc+proto', ...fields };
  const block = encodeHeaders(Object.entries(all));
  client.send(FrameType.headers, Flag.endHeaders, 1, block);
}

function framed(message: string | Buffer, flags = 0): Buffer {
  const bytes = Buffer.from(message);
  const prefix = Buffer.alloc(5);
  prefix[0] = flags;
  prefix.writeUInt32BE(bytes.length, 1);
  return Buffer.concat([prefix, bytes]);
}

const send = (bytes: Buffer, flags = 0): void => client.send(FrameType.data, flags, 1, bytes);
const noting = (what: string): Promise<void> => until(what, () => noted.includes(what));

/** The last header block, which ends the response. */
async function trailers(): Promise<Headers> {
  const isEnd = ({ flags }: { flags: number }): boolean => (flags & Flag.endStream) !== 0;
  await until('the end', () => client.of(FrameType.headers).some(isEnd));
  const blocks = client.of(FrameType.headers).map(({ payload }) => decoder.decode(payload));
  return blocks.at(-1) ?? new Map();
}

describe('request messages', () => {
  it('can be split and combined in any way', async () => {
    begin();
    const all = Buffer.concat([framed('one'), framed(''), framed('x'.repeat(40_000)), framed('4')]);
    const cuts = [0, 2, 4, 7, 10, 14, 20_000, 40_020, all.length];
    cuts.slice(1).forEach((cut, i) => {
      for (let at = cuts[i] ?? 0; at < cut; at += 16_384) {
        send(all.subarray(at, Math.min(cut, at + 16_384)));
      }
    });
    send(Buffer.alloc(0), Flag.endStream);
    await noting('finished');
    expect(noted).toEqual(['one', '', 'x'.repeat(40_000), '4', 'finished']);
  });

  it('may be compressed, up to a size limit', async () => {
    begin({ 'grpc-encoding': 'gzip' });
    send(framed(gzipSync('small'), 1));
    await noting('small');
    const bomb = gzipSync(Buffer.alloc(limits.messageBytesMax + 1));
    send(framed(bomb, 1));
    expect((await trailers()).get('grpc-message')).toContain('failed to decompress');
    await noting('cancelled');
  });

  it('with an unknown compression are rejected', async () => {
    begin({ 'grpc-encoding': 'zstd' });
    send(framed('x', 1));
    expect((await trailers()).get('grpc-status')).toBe('12');
  });

  it('that are too large are rejected by their length prefix', async () => {
    begin();
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(limits.messageBytesMax + 1, 1);
    send(prefix);
    const end = await trailers();
    expect(end.get('grpc-status')).toBe('8');
    expect(end.get('grpc-message')).toContain('received message larger than max');
  });
});

describe('a server call', () => {
  it('ends with the error that its service throws', async () => {
    begin();
    send(framed('thirteenbytes'));
    const end = await trailers();
    expect([...end].map(([, value]) => value)).toEqual([
      '200',
      'application/grpc',
      '14',
      'etcdserver: no leader',
    ]);
    expect(noted).toEqual(['cancelled']);
  });

  it('encodes any error message', async () => {
    begin();
    await until('the call', () => calls.length === 1);
    calls[0]?.end(new EtcdError(2, '50 % of "größe"\n'));
    expect((await trailers()).get('grpc-message')).toBe('50 %25 of "gr%C3%B6%C3%9Fe"%0A');
  });

  it('ends at the deadline of its client', async () => {
    begin({ 'grpc-timeout': '50m' });
    const end = await trailers();
    expect(end.get('grpc-status')).toBe('4');
    expect(noted).toEqual(['cancelled']);
  });

  it.each([
    ['1H', 3_600_000],
    ['2M', 120_000],
    ['3S', 3_000],
    ['99999999u', 99_999.999],
    ['5000000n', 5],
  ])('parses the timeout %s as %d ms', async (text, ms) => {
    begin({ 'grpc-timeout': text });
    await until('the call', () => calls.length === 1);
    expect(calls[0]?.timeoutMs).toBeCloseTo(ms);
  });

  it('is rejected with an invalid deadline or content type', async () => {
    begin({ 'grpc-timeout': 'soon' });
    expect((await trailers()).get('grpc-status')).toBe('13');
    const headers = [
      ...Object.entries(POST),
      [':path', '/a.B/C'],
      ['content-type', 'text/plain'],
    ] as const;
    client.send(FrameType.headers, Flag.endHeaders, 3, encodeHeaders(headers));
    await until('an answer', () => client.of(FrameType.headers).some(({ id }) => id === 3));
    expect((await trailers()).get(':status')).toBe('415');
    expect(calls).toEqual([]);
  });

  it.each([
    [EtcdError.of('noSpace').withDetail('why'), 'etcdserver: mvcc: database space exceeded'],
    [EtcdError.of('tooManyRequests').withDetail('why'), 'etcdserver: too many requests'],
  ])("ends with etcd's exact text, and the detail beside it", async (error, text) => {
    begin();
    await until('the call', () => calls.length === 1);
    calls[0]?.end(error);
    const fields = await trailers();
    expect([fields.get('grpc-message'), fields.get('edgetcd-detail')]).toEqual([text, 'why']);
  });

  it('sends nothing after its end', async () => {
    begin();
    await until('the call', () => calls.length === 1);
    const [call] = calls;
    call?.send([Buffer.from('m')], () => noted.push('written'));
    call?.end(null);
    call?.send([Buffer.from('late')], () => noted.push('late'));
    call?.answer(Buffer.from('late'));
    call?.end(EtcdError.of('noLeader'));
    expect((await trailers()).get('grpc-status')).toBe('0');
    expect(client.dataBytes(1)).toBe(6);
    expect(noted).toEqual(['written']);
  });
});
