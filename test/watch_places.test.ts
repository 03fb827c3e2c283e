import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { WebSocketServer } from 'ws';
import { Etcd } from '../src/client/index.ts';
import { FixedEndpoints } from '../src/node/front/endpoints.ts';
import { HttpServer } from '../src/node/front/http_server.ts';
import { Port } from '../src/node/front/port.ts';
import { SessionPool } from '../src/node/front/session_pool.ts';
import { GrpcProxy } from '../src/node/grpc/grpc_proxy.ts';
import { HOST } from '../src/node/supervisor/ports.ts';
import {
  type WatchCreateRequest,
  WatchRequestSchema,
  WatchResponseSchema,
} from '../src/shared/api/gen/rpc_pb.ts';
import { decodeJson, encodeJson } from '../src/shared/api/json/json.ts';
import { limits } from '../src/shared/config.ts';
import { utf8 } from '../src/shared/lib/bytes.ts';
import type { SocketEnd } from '../src/testing/platform/web_socket.ts';
import { ALL_CASES } from './support/cases.ts';
import { quietWatches, watches } from './support/client/watch_suite.ts';
import { NamedClusterSite } from './support/testing/named_clusters.ts';
import type { Target } from './system/doors/door.ts';
import { watchByGrpc } from './system/doors/grpc.ts';

const PLACES = ['a member', 'a replica', 'the gRPC bridge'] as const;
const PASSWORD = 'the-password-of-root';
const PROGRESS_MS = 2_000;

/** A deployment with users, in which a client watches at one place. */
class Site extends NamedClusterSite {
  readonly gateway = this.openGateway();
  /** The codes with which objects have closed sockets. */
  readonly closes: number[] = [];
  readonly #place: (typeof PLACES)[number];
  readonly #endings: (() => void)[] = [];

  constructor(place: (typeof PLACES)[number], hibernates: boolean) {
    const variables = {
      EDGETCD_CLUSTERS: 'on',
      ETCD_ROOT_PASSWORD: PASSWORD,
      ETCD_AUTH_TOKEN_TTL: '86400',
      ...(place === 'a replica' && { EDGETCD_REPLICAS: 'oc' }),
      ...(!hibernates && { EDGETCD_QUIESCE_AFTER: '0' }),
      ...(!hibernates && { ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL: `${PROGRESS_MS}ms` }),
    };
    // An object that wakes checks its sockets at the deployment's own cluster, which is far.
    super(variables, async ({ from, method }, deliver) => {
      const isCheck = method === 'call' && from !== this.gateway.isolate;
      if (isCheck) await new Promise<void>((done) => this.clock.after(50, done));
      return deliver();
    });
    this.#place = place;
  }

  /** A client of root. @param cluster null for the deployment's own */
  async connect(cluster: string | null): Promise<Etcd> {
    const token = await this.#logIn();
    const path = cluster === null ? '' : `/clusters/${cluster}`;
    const grpc = this.#place === 'the gRPC bridge' ? await this.#bridge(path) : null;
    const fetch = (url: string, init: RequestInit = {}) =>
      grpc !== null && url.endsWith('/v3/watch')
        ? watchAt({ url: 'http://etcd', grpc, token, cluster: null } as Target, init)
        : this.#fetch(url.slice('http://etcd'.length), init);
    const etcd = new Etcd({
      ...{ clock: this.clock, binding: { fetch }, auth: { token } },
      ...(cluster !== null && { cluster }),
      ...(grpc !== null && { transport: 'fetch' }),
    });
    this.#endings.push(() => etcd.close());
    await etcd.put('first', '');
    await this.clock.advance(2_000);
    await etcd.get('first').options({ maxStalenessMs: 1 });
    await this.clock.advance(2_000);
    return etcd;
  }

  override close(): void {
    for (const end of this.#endings.reverse()) end();
    super.close();
  }

  async #logIn(): Promise<string> {
    const login = { method: 'POST', body: JSON.stringify({ name: 'root', password: PASSWORD }) };
    for (;;) {
      const response = await this.clock.hurry(this.#fetch('/v3/auth/authenticate', login), 60_000);
      if (response.ok) return ((await response.json()) as { token: string }).token;
      await this.clock.advance(500);
    }
  }

  async #fetch(path: string, init: RequestInit): Promise<Response> {
    const response = await this.gateway.fetch(path, init);
    socketOf(response)?.addEventListener('close', (event) => {
      const { code } = event as Event & { code: number };
      if (code > 1_005) this.closes.push(code);
    });
    return response;
  }

  /** Starts the bridge, whose sessions reach the gateway by a port. @returns its address */
  async #bridge(path: string): Promise<string> {
    const server = new WebSocketServer({ host: HOST, port: 0 });
    server.on('connection', async (outer, { url = '', headers }) => {
      outer.pause();
      const inner = socketOf(await this.#fetch(url, { headers: headers as HeadersInit }));
      inner?.addEventListener('message', (event) => outer.send((event as MessageEvent).data));
      inner?.addEventListener('close', () => outer.close());
      inner?.accept();
      outer.on('message', (data: Buffer, isBinary) => inner?.send(isBinary ? data : `${data}`));
      outer.on('close', () => inner?.close(1_000)).resume();
    });
    await once(server, 'listening');
    const url = `http://${HOST}:${(server.address() as AddressInfo).port}${path}`;
    const pages = new HttpServer(async (_, response) => void response.end());
    const upstream = new SessionPool(new FixedEndpoints([url]));
    const proxy = new GrpcProxy({ upstream, pages: () => null, isHealthy: async () => true });
    const front = new Port(pages, proxy);
    this.#endings.push(
      () => server.close(),
      () => front.close(),
    );
    return `${HOST}:${await front.listen({ host: HOST, port: 0 })}`;
  }
}

function socketOf(response: Response): SocketEnd | undefined {
  return (response as { webSocket?: unknown }).webSocket as SocketEnd | undefined;
}

/** Serves the client's watch request by gRPC. Without fragments, the bridge shares the watch. */
async function watchAt(target: Target, { body, signal }: RequestInit): Promise<Response> {
  const created = decodeJson(WatchRequestSchema, body as string).requestUnion.value;
  const request = { ...(created as WatchCreateRequest), fragment: false };
  const options = { request, requireLeader: false, signal: signal as AbortSignal };
  async function* lines() {
    for await (const response of watchByGrpc(target, options)) {
      yield utf8(`{"result":${encodeJson(WatchResponseSchema, response)}}\n`);
    }
  }
  return new Response(Readable.toWeb(Readable.from(lines())) as ReadableStream);
}

const CROSSINGS = PLACES.flatMap((place) =>
  ['awake', 'hibernating'].flatMap((state) =>
    ['own', 'named'].map((kind) => [place, state, kind] as const),
  ),
).filter(([, state, kind]) => ALL_CASES || (state === 'hibernating' && kind === 'named'));

describe.each(CROSSINGS)('a watch at %s, %s, in the %s cluster', (place, state, kind) => {
  const hibernates = state === 'hibernating';
  let site: Site;
  let whole: Etcd;
  beforeAll(async () => {
    site = new Site(place, hibernates);
    whole = await site.connect(kind === 'own' ? null : 'room');
  });
  afterAll(() => site.close());
  // A client that resumes would hide a stream that the object could not continue.
  afterEach(() => expect(site.closes.splice(0)).toEqual([]));

  const rest = async () => {
    await site.clock.advance(hibernates ? limits.clusterAccessMs + 5_000 : 3 * PROGRESS_MS);
    if (hibernates) for (const object of site.objects) object.hibernate();
  };
  const of = () => ({ etcd: whole.namespace('suite/'), whole });

  it('is served there', async () => {
    const watcher = await whole.watch().key('first').startRevision(1).create();
    const { value } = await watcher.batches().next();
    watcher.cancel();
    expect(value?.header?.memberId === 0n).toBe(place === 'a replica');
  });
  watches(of, rest);
  quietWatches(of, rest);
});
