import { SignJWT } from 'jose';
import { onTestFinished } from 'vitest';
import { Etcd, type EtcdOptions } from '../../../src/client/index.ts';
import { SUBJECT } from '../../../src/shared/api/auth/subject.ts';
import { utf8 } from '../../../src/shared/lib/bytes.ts';
import type { SocketEnd } from '../../../src/testing/platform/web_socket.ts';
import { NamedClusterSite, reliable } from './named_clusters.ts';

const KEY = 'a secret of more than thirty-two bytes';
const OPERATOR = 'operator';

export const WAIT = { timeout: 20_000, interval: 5 };

/** A deployment whose cluster `room` has guests with tokens. */
export class Room extends NamedClusterSite {
  readonly gateway = this.openGateway();
  /** The app's own client. */
  readonly root: Etcd;

  constructor(members = 1) {
    const guest = [
      { permType: 'READ', key_utf8: '', prefix: true },
      { permType: 'READWRITE', key_utf8: `presence/${SUBJECT}`, prefix: true },
    ];
    const EDGETCD_CLUSTER_TEMPLATE = JSON.stringify({ members, roles: { guest } });
    const variables = {
      EDGETCD_CLUSTERS: 'on',
      EDGETCD_CLUSTER_KEY: KEY,
      EDGETCD_OPERATOR_TOKEN: OPERATOR,
      EDGETCD_QUIESCE_AFTER: '',
    };
    super({ ...variables, EDGETCD_CLUSTER_TEMPLATE }, reliable);
    const fetch = (url: string, init?: RequestInit) =>
      this.gateway.fetch(pathOf(url), init, { cluster: 'room', role: 'root' });
    this.root = new Etcd({ clock: this.clock, binding: { fetch } });
    onTestFinished(() => {
      this.root.close();
      this.close();
    });
  }

  async changeLimits(limits: object): Promise<void> {
    const init = { headers: { authorization: OPERATOR }, body: JSON.stringify({ limits }) };
    const response = await this.gateway.fetch('/clusters/room', { method: 'PATCH', ...init });
    if (!response.ok) throw new Error(await response.text());
  }

  token(sub: string, seconds: number): Promise<string> {
    const iat = Math.floor(this.clock.nowMs() / 1_000);
    const claims = { cluster: 'room', role: 'guest', sub, iat, exp: iat + seconds };
    return new SignJWT(claims).setProtectedHeader({ alg: 'HS256' }).sign(utf8(KEY));
  }
}

/** The client of a guest, on a network that the test controls. */
export class Page {
  readonly etcd: Etcd;
  readonly sockets: SocketEnd[] = [];
  /** The paths of its other requests. */
  readonly requests: string[] = [];
  tokens = 0;
  tokenSeconds = 86_400;
  /** How many of the next WebSockets do not open. */
  refusals = 0;
  #isOnline = true;

  constructor(room: Room, sub: string, options: EtcdOptions = {}) {
    const fetch = async (url: string, init: RequestInit = {}) => {
      const isUpgrade = new Headers(init.headers).has('upgrade');
      if (!this.#isOnline || (isUpgrade && this.refusals-- > 0)) throw new Error('ECONNREFUSED');
      const response = await room.gateway.fetch(pathOf(url), init);
      const { webSocket } = response as { webSocket?: unknown };
      if (webSocket) this.sockets.push(webSocket as SocketEnd);
      if (isUpgrade) return response;
      this.requests.push(pathOf(url).replace('/clusters/room', ''));
      const abortable = init.signal ? { signal: init.signal } : {};
      return new Response(response.body?.pipeThrough(new TransformStream(), abortable), response);
    };
    const token = () => {
      this.tokens++;
      return room.token(sub, this.tokenSeconds);
    };
    const { clock } = room;
    this.etcd = new Etcd({
      clock,
      binding: { fetch },
      cluster: 'room',
      auth: { token },
      ...options,
    });
    onTestFinished(() => this.etcd.close());
  }

  get openSockets(): number {
    return this.sockets.filter(({ readyState }) => readyState === 1).length;
  }

  /** Nothing passes any more, and neither end learns of it. */
  goOffline(): void {
    this.#isOnline = false;
    for (const each of this.sockets) Object.assign(each, { send() {}, close() {}, take() {} });
  }

  /** The page finds its sockets broken. The members still have their ends. */
  goOnline(): void {
    this.#isOnline = true;
    for (const socket of this.sockets.splice(0)) socket.dispatchEvent(new Event('close'));
  }
}

/** The events of a prefix so far, such as `put a`. */
export async function eventsOf(etcd: Etcd, prefix: string): Promise<string[]> {
  const events: string[] = [];
  const watcher = await etcd.watch().prefix(prefix).create();
  const read = async () => {
    for await (const { type, key } of watcher) events.push(`${type} ${key}`);
  };
  read().catch((error: unknown) => events.push(String(error)));
  return events;
}

function pathOf(url: string): string {
  return url.replace(/^\w+:\/\/[^/]+/, '');
}
