import { type EventEmitter, once } from 'node:events';
import { connect } from 'node:http2';
import { connect as connectTcp } from 'node:net';
import { duplexPair } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { type CallOptions, Client, credentials, Metadata, type ServiceError } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { FakeCluster } from '../../../test/support/node/fake_cluster.ts';
import { Code, EtcdError } from '../../shared/api/errors/error.ts';
import {
  MemberListResponseSchema,
  RangeResponseSchema,
  RangeStreamResponseSchema,
  WatchRequestSchema,
  WatchResponseSchema,
} from '../../shared/api/gen/rpc_pb.ts';
import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';
import { limits } from '../../shared/config.ts';
import { HttpServer } from '../front/http_server.ts';
import { Port } from '../front/port.ts';
import { HOST } from '../supervisor/ports.ts';
import { GrpcProxy } from './grpc_proxy.ts';

const asIs = (bytes: Uint8Array): Buffer => Buffer.from(bytes);
const asBuffer = (bytes: Buffer): Buffer => bytes;

/** Responds with a summary of the request. */
const pages = new HttpServer(async (request, response) => {
  let bytes = 0;
  for await (const chunk of request) bytes += (chunk as Buffer).length;
  const { method, url, headers } = request;
  response.writeHead(url === '/none' ? 404 : 200, { connection: 'close', 'x-host': headers.host });
  response.end(`${method} ${url} ${bytes} ${'.'.repeat(bytes)}`);
});

let cluster: FakeCluster;
/** The named clusters that calls have reached. */
let named: Map<string, FakeCluster>;
let proxy: GrpcProxy;
let front: Port;
let port: number;
let client: Client;

beforeEach(async () => {
  cluster = new FakeCluster();
  named = new Map();
  proxy = new GrpcProxy({
    upstream: cluster,
    named: (name) => {
      const opened = new FakeCluster();
      named.set(name, opened);
      return opened;
    },
    pages: () => pages,
    isHealthy: async () => true,
  });
  front = new Port(pages, proxy);
  port = await front.listen({ host: HOST, port: 0 });
  client = new Client(`${HOST}:${port}`, credentials.createInsecure());
});
afterEach(() => {
  client.close();
  front.close();
});

/** Starts a unary call, whose result is a response or an error. */
function call(path: string, bytes: Uint8Array, metadata = new Metadata(), options?: CallOptions) {
  let cancel = (): void => undefined;
  const answer = new Promise<Buffer | ServiceError>((resolve) => {
    const done = (error: ServiceError | null, value?: Buffer): void =>
      resolve(error ?? value ?? Buffer.alloc(0));
    const args = [path, asIs, asBuffer, bytes, metadata, options ?? {}, done] as const;
    const under = client.makeUnaryRequest(...args);
    cancel = () => under.cancel();
  });
  return { answer, cancel: () => cancel() };
}

/** The error that ends a stream. */
function endOf(stream: EventEmitter): Promise<ServiceError> {
  return new Promise((resolve) => stream.on('error', resolve));
}

async function until(what: string, condition: () => boolean): Promise<void> {
  for (let i = 0; !condition(); i++) {
    if (i > 500) throw new Error(`not within 5 s: ${what}`);
    await sleep(10);
  }
}

const opened = (): Promise<void> => until('the call', () => cluster.calls.length > 0);

it.each([
  ['the default cluster', '', () => 'http://worker'],
  ['a named cluster', 'a', () => `http://${HOST}:${port}`],
])("a member's own bridge lists a URL with gRPC for %s", async (_, name, url) => {
  const metadata = new Metadata();
  if (name) metadata.set('edgetcd-cluster', name);
  const { answer } = call('/etcdserverpb.Cluster/MemberList', new Uint8Array(0), metadata);
  const upstream = () => named.get(name) ?? cluster;
  await until('the call', () => upstream().calls.length > 0);
  const members = [{ ID: 1n, clientURLs: ['http://worker'] }, { ID: 2n }];
  upstream().last.message(
    toBinary(MemberListResponseSchema, create(MemberListResponseSchema, { members })),
  );
  upstream().last.end(null);
  expect(fromBinary(MemberListResponseSchema, (await answer) as Buffer).members).toMatchObject([
    { ID: 1n, clientURLs: [url()] },
    { ID: 2n, clientURLs: [] },
  ]);
});

describe('a unary call', () => {
  it('is forwarded with its metadata and deadline', async () => {
    const metadata = new Metadata();
    metadata.set('token', 'secret.1');
    metadata.set('hasleader', 'true');
    const deadline = Date.now() + 60_000;
    const request = Uint8Array.of(1, 2, 3);
    const { answer } = call('/etcdserverpb.KV/Range', request, metadata, { deadline });
    await opened();
    const { method, context, requests } = cluster.last;
    expect(method.path).toBe('/v3/kv/range');
    expect(requests.map((bytes) => [...bytes])).toEqual([[1, 2, 3]]);
    expect(context).toMatchObject({ token: 'secret.1', requireLeader: true });
    expect(context.timeoutMs).toBeGreaterThan(30_000);
    expect(context.timeoutMs).toBeLessThanOrEqual(60_000);
    cluster.last.message(Uint8Array.of(4, 5));
    cluster.last.end(null);
    expect(await answer).toEqual(Buffer.of(4, 5));
    expect(proxy.metrics.render(0)).toContain(
      'grpc_service="etcdserverpb.KV",grpc_method="Range",grpc_code="OK"} 1',
    );
  });

  it('has no default token or deadline, and accepts authorization as the token', async () => {
    void call('/etcdserverpb.KV/Put', new Uint8Array(0));
    await opened();
    expect(cluster.last.context).toEqual({ token: null, timeoutMs: null, requireLeader: false });
    const metadata = new Metadata();
    metadata.set('authorization', 'secret.2');
    void call('/etcdserverpb.KV/Put', new Uint8Array(0), metadata);
    await until('the second', () => cluster.calls.length === 2);
    expect(cluster.last.context.token).toBe('secret.2');
  });

  it.each(['token', 'authorization'])('may have the scheme Bearer in %s', async (name) => {
    const metadata = new Metadata();
    metadata.set(name, 'Bearer secret.3');
    void call('/etcdserverpb.KV/Put', new Uint8Array(0), metadata);
    await opened();
    expect(cluster.last.context.token).toBe('secret.3');
  });

  it('fails with the code and message of etcd', async () => {
    const { answer } = call('/etcdserverpb.KV/Put', new Uint8Array(0));
    await opened();
    cluster.last.end(EtcdError.of('noLeader'));
    expect(await answer).toMatchObject({ code: 14, details: 'etcdserver: no leader' });
  });

  it('ends at its deadline and is cancelled upstream', async () => {
    const deadline = Date.now() + 2_000;
    const { answer } = call('/etcdserverpb.KV/Put', new Uint8Array(0), undefined, { deadline });
    // If the deadline passed before the call reached the cluster, there would be nothing to cancel.
    await opened();
    expect(await answer).toMatchObject({ code: Code.deadlineExceeded });
    await until('it is given up', () => cluster.last.cancelled);
  });

  it('is cancelled upstream when its client cancels it', async () => {
    const { answer, cancel } = call('/v3lockpb.Lock/Lock', new Uint8Array(0));
    await opened();
    cancel();
    expect(await answer).toMatchObject({ code: Code.canceled });
    await until('it is given up', () => cluster.last.cancelled);
  });

  it('is rejected if its method is unknown or it is too large', async () => {
    const unknown = await call('/etcdserverpb.KV/Nonsense', new Uint8Array(0)).answer;
    expect(unknown).toMatchObject({ code: Code.unimplemented });
    const large = new Uint8Array(limits.messageBytesMax + 1);
    const refused = await call('/etcdserverpb.KV/Put', large).answer;
    expect(refused).toMatchObject({ code: Code.resourceExhausted });
    expect(cluster.calls.map(({ requests }) => requests)).toEqual([[]]);
    await until('it is given up', () => cluster.last.cancelled);
  });
});

describe('a call with the name of a cluster', () => {
  const naming = (name: string): Metadata => {
    const metadata = new Metadata();
    metadata.set('edgetcd-cluster', name);
    return metadata;
  };

  it('reaches this cluster only', async () => {
    const { answer } = call('/etcdserverpb.KV/Range', Uint8Array.of(1), naming('room-42'));
    await until('the call', () => named.get('room-42')?.calls.length === 1);
    const room = named.get('room-42') as FakeCluster;
    room.last.message(Uint8Array.of(2));
    room.last.end(null);
    expect(await answer).toEqual(Buffer.of(2));
    expect(cluster.calls).toEqual([]);
  });

  it('shares no watch with another cluster', async () => {
    const requestUnion = { case: 'createRequest', value: { key: Uint8Array.of(1) } } as const;
    const request = toBinary(WatchRequestSchema, create(WatchRequestSchema, { requestUnion }));
    for (const metadata of [naming('a'), naming('b'), new Metadata()]) {
      const path = '/etcdserverpb.Watch/Watch';
      const stream = client.makeBidiStreamRequest(path, asIs, asBuffer, metadata);
      stream.on('error', () => undefined);
      stream.write(request);
    }
    const clusters = () => [named.get('a'), named.get('b'), cluster];
    await until('the watches', () => clusters().every((each) => each?.calls.length === 1));
    expect(proxy.metrics.render(0)).toContain('edgetcd_bridge_shared_watches 3');
  });

  it('is rejected if the name is invalid', async () => {
    const { answer } = call('/etcdserverpb.KV/Range', Uint8Array.of(1), naming('a/b'));
    expect(await answer).toMatchObject({
      code: Code.invalidArgument,
      details: expect.stringContaining('the name of a cluster consists of letters'),
    });
    expect([cluster.calls, named.size]).toEqual([[], 0]);
  });
});

describe('a stream with a slow client', () => {
  const chunk = new Uint8Array(256 * 1024);

  it('pauses its source and resumes', async () => {
    const path = '/v3electionpb.Election/Observe';
    const stream = client.makeServerStreamRequest(path, asIs, asBuffer, chunk.subarray(0, 1));
    stream.on('error', () => undefined);
    await opened();
    const source = cluster.last;
    let sent = 0;
    for (; !source.paused && sent < 1_000; sent++) source.message(chunk);
    expect(source.paused).toBe(true);
    expect(sent * chunk.length).toBeLessThan(2 * grpcProxyLimits.highWaterBytes);
    let received = 0;
    stream.on('data', () => received++);
    await until('all has arrived', () => received === sent && !source.paused);
    stream.cancel();
    await until('it is given up', () => source.cancelled);
  });

  it('ends if other clients share the source', async () => {
    const stream = client.makeBidiStreamRequest('/etcdserverpb.Watch/Watch', asIs, asBuffer);
    const ended = endOf(stream);
    const createRequest = { key: Uint8Array.of(1) };
    const requestUnion = { case: 'createRequest', value: createRequest } as const;
    stream.write(toBinary(WatchRequestSchema, create(WatchRequestSchema, { requestUnion })));
    await opened();
    const source = cluster.last;
    await until('the watch is asked for', () => source.requests.length > 0);
    const tell = (fields: object): void => {
      const response = create(WatchResponseSchema, { watchId: 1n, ...fields });
      source.message(toBinary(WatchResponseSchema, response));
    };
    tell({ created: true });
    const value = new Uint8Array(2 * 1024 * 1024);
    // The client does not read any of these events.
    stream.pause();
    for (let bytes = 0; bytes < 2 * grpcProxyLimits.bufferBytesMax; bytes += value.length) {
      tell({ events: [{ kv: { key: Uint8Array.of(1), value } }] });
      expect(source.paused).toBe(false);
    }
    await until('the source is not needed any more', () => source.cancelled);
    // The client first receives what was sent before the error.
    stream.resume();
    expect(await ended).toMatchObject({
      code: Code.unavailable,
      details: expect.stringContaining('the client reads more slowly than its responses arrive'),
    });
    expect(proxy.metrics.render(0)).toContain('edgetcd_bridge_streams 0');
  });
});

describe('large responses to the reads of one connection', () => {
  it('are read again when the client has taken the earlier ones, and delay no write', async () => {
    client.close();
    client = new Client(`${HOST}:${port}`, credentials.createInsecure(), {
      'grpc.max_receive_message_length': -1,
    });
    const large = new Uint8Array(grpcProxyLimits.bufferBytesMax / 3 + 1);
    const reads = [0, 1, 2, 3].map(() => call('/etcdserverpb.KV/Range', Uint8Array.of(1)));
    const write = call('/etcdserverpb.KV/Put', Uint8Array.of(2));
    const sent = () => cluster.calls.filter(({ requests }) => requests.length > 0);
    await until('all are sent', () => sent().length === 5);
    for (const [i, each] of sent().entries()) {
      each.message(i < 4 ? large : Uint8Array.of(7));
      each.end(null);
    }
    expect(sent()).toHaveLength(5);
    reads[3]?.cancel();
    expect(await write.answer).toEqual(Buffer.of(7));
    await until('one read is repeated', () => sent().length === 6);
    cluster.last.message(Uint8Array.of(8));
    cluster.last.end(null);
    const answers = await Promise.all(reads.slice(0, 3).map(({ answer }) => answer));
    expect(answers.map((each) => (each as Buffer).length)).toEqual([large.length, large.length, 1]);
    expect(sent()).toHaveLength(6);
  });
});

describe('the gRPC port', () => {
  it('supports HTTP/1', async () => {
    const address = client.getChannel().getTarget().replace('dns:', '');
    const answer = await fetch(`http://${address}/`);
    expect(await answer.text()).toBe('GET / 0 ');
  });

  it('serves the same routes over HTTP/2', async () => {
    const session = connect(`http://${client.getChannel().getTarget().replace('dns:', '')}`);
    const ask = async (path: string, body: string) => {
      const request = session.request({ ':path': path, ':method': body === '' ? 'GET' : 'POST' });
      const responded = once(request, 'response');
      request.end(body || undefined);
      let text = '';
      for await (const chunk of request) text += String(chunk);
      const [headers] = (await responded) as [Record<string, string>];
      return [headers[':status'], headers['connection'], text];
    };
    const large = '.'.repeat(1_000_000);
    const answers = [ask('/a?b=c', ''), ask('/none', ''), ask('/large', large)];
    expect(await Promise.all(answers)).toEqual([
      [200, undefined, 'GET /a?b=c 0 '],
      [404, undefined, 'GET /none 0 '],
      [200, undefined, `POST /large 1000000 ${large}`],
    ]);
    session.close();
  });

  it('completes calls and ends streams when it stops', async () => {
    const { answer } = call('/etcdserverpb.KV/Put', new Uint8Array(0));
    await opened();
    const put = cluster.last;
    const path = '/etcdserverpb.Lease/LeaseKeepAlive';
    const stream = client.makeBidiStreamRequest(path, asIs, asBuffer);
    const ended = endOf(stream);
    stream.write(Uint8Array.of(1));
    await until('the stream', () => cluster.calls.length === 2);
    const drained = front.drain(grpcProxyLimits.drainMs);
    expect(await ended).toMatchObject({
      code: Code.unavailable,
      details: 'etcdserver: server stopped',
    });
    put.message(Uint8Array.of(7));
    put.end(null);
    expect(await answer).toEqual(Buffer.of(7));
    await drained;
  });

  it('stops without an error if a client resets its connection meanwhile', async () => {
    const socket = connectTcp(port, HOST);
    socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
    await once(socket, 'data');
    socket.resetAndDestroy();
    await expect(front.drain(60_000)).resolves.toBeUndefined();
  });

  it('takes the credential of a connection for a call without a token', async () => {
    const [near, far] = duplexPair();
    front.accept(far, 'certified');
    const session = connect('http://member', { createConnection: () => near });
    const call = {
      ':method': 'POST',
      ':path': '/etcdserverpb.KV/Put',
      'content-type': 'application/grpc',
    };
    for (const own of [{}, { token: 'own' }])
      session.request({ ...call, ...own }).on('error', () => undefined);
    await until('the calls', () => cluster.calls.length === 2);
    expect(cluster.calls.map(({ context }) => context.token)).toEqual(['certified', 'own']);
    session.destroy();
  });

  it('survives a malformed watch request', async () => {
    const stream = client.makeBidiStreamRequest('/etcdserverpb.Watch/Watch', asIs, asBuffer);
    const ended = endOf(stream);
    stream.write(Uint8Array.of(0xff));
    expect(await ended).toMatchObject({ code: Code.internal });
    const { answer } = call('/etcdserverpb.KV/Range', new Uint8Array(0));
    await until('the call', () => cluster.calls.length > 0);
    cluster.last.message(toBinary(WatchResponseSchema, create(WatchResponseSchema)));
    cluster.last.end(null);
    expect(fromBinary(WatchResponseSchema, (await answer) as Buffer).watchId).toBe(0n);
  });
});

it.each(['', 'a'])('a range that cluster "%s" finds too large arrives whole', async (name) => {
  const metadata = new Metadata();
  if (name) metadata.set('edgetcd-cluster', name);
  const { answer } = call('/etcdserverpb.KV/Range', new Uint8Array(0), metadata);
  const upstream = () => named.get(name) ?? cluster;
  await until('the call', () => upstream().calls.length === 1);
  upstream().last.end(EtcdError.of('replyTooLarge'));
  await until('the stream', () => upstream().calls.length === 2);
  const kvs = [{ value: new Uint8Array(1_000_000) }];
  for (const count of [0n, 0n, 3n]) {
    const chunk = create(RangeStreamResponseSchema, { rangeResponse: { kvs, count } });
    upstream().last.message(toBinary(RangeStreamResponseSchema, chunk));
  }
  upstream().last.end(null);
  const response = fromBinary(RangeResponseSchema, (await answer) as Buffer);
  expect([response.kvs.length, response.count]).toEqual([3, 3n]);
});
