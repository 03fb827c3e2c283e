import { randomBytes } from 'node:crypto';
import { connect } from 'node:net';
import { PORT_HEADER, type RestrictedPort } from '../../shared/api/member_port.ts';
import { must } from '../../shared/lib/assert.ts';
import { bothFamilies } from '../common/bind.ts';
import {
  type Address,
  distinctListeners,
  isLoopback,
  isOnAll,
  nameOf,
  reachableHost,
  urlOf,
} from '../common/listen_url.ts';
import { type Dial, dialer, Endpoint } from '../front/endpoints.ts';
import { HttpServer } from '../front/http_server.ts';
import { type Adapter, Port } from '../front/port.ts';
import { splice } from '../front/splice.ts';
import type { TlsContext } from '../tls/tls_context.ts';
import { clientPort } from './client_port.ts';
import { peerDialer } from './peer_dialer.ts';
import { freePort, HOST } from './ports.ts';
import type { ProcessTls } from './process_tls.ts';
import type { WorkerdSocket } from './workerd_config.ts';

/** Where a member is reached. */
export interface PortPlan {
  readonly name: string;
  readonly clientListeners: readonly Address[];
  /** They serve clients everything but gRPC. */
  readonly httpListeners?: readonly Address[];
  readonly peerListeners: readonly Address[];
  readonly metricsListeners?: readonly Address[];
  /** Whether the client listeners also serve gRPC. */
  readonly grpc: boolean;
  /** Whether the peer port adds the member's own PEER_SECRET to the requests of verified peers. */
  readonly trustsPeerCertificates?: boolean;
  /** Whether client ports on loopback keep foreign web pages out, unless they need certificates. */
  readonly guardsLoopback?: boolean;
  /** The other member of this process that has the named clusters. */
  readonly clustersHost?: string | undefined;
  /** The variables of the Worker. */
  readonly variables: Readonly<Record<string, string>>;
}

/** A port that this process serves in front of workerd. */
interface Front {
  readonly port: Port;
  readonly address: Address;
  readonly tls: TlsContext | null;
  readonly isForClients?: boolean;
}

/** A client port. Its front is made last, because it needs the other members of the process. */
interface ClientAddress extends Pick<Front, 'address' | 'tls'> {
  readonly dial: Dial;
  readonly hasGrpc: boolean;
}

/**
 * Divides the addresses of a member between this process and workerd.
 *
 * Without TLS, workerd serves everything at the peer port, and the client ports pass requests on to
 * it. With TLS, workerd serves clients only at a private socket. It marks the requests at its
 * other sockets, so that the gateway serves them only the routes of peers or of scrapers. Plain
 * loopback beside verified TLS has a mark too, so that only it gets the check for foreign pages.
 *
 * TLS ends in this process, because workerd reads certificates only when it starts. So workerd also
 * reaches its peers through this process (peer_dialer.ts), and asks it for the state of the files.
 */
export class MemberPorts {
  /** What workerd gets. */
  listeners: WorkerdSocket[] = [];
  readonly services: Record<string, Address> = {};
  readonly bindings: Record<string, string>;
  #fronts: Front[] = [];
  #clients: ClientAddress[] = [];
  readonly #plan: PortPlan;
  readonly #tls: ProcessTls | null;
  /** Reaches workerd itself, with all routes. */
  readonly dial: Dial;

  private constructor(
    plan: PortPlan,
    tls: ProcessTls | null,
    own: readonly [Address, ...Address[]],
  ) {
    this.#plan = plan;
    this.#tls = tls;
    this.bindings = { ...plan.variables };
    this.listeners.push(...own);
    this.dial = dialerOf(own[0]);
    if (tls !== null) this.#addTls(tls);
    this.#addMetrics(plan.metricsListeners ?? []);
    if (!plan.grpc) return;
    for (const at of distinctListeners(plan.clientListeners)) this.#addClients(at, true);
    for (const at of plan.httpListeners ?? []) this.#addClients(at, false);
  }

  /** @throws StartError */
  static async of(plan: PortPlan, tls: ProcessTls | null): Promise<MemberPorts> {
    const own = tls === null ? await plainListeners(plan) : [tls.socket(plan.name, 'clients')];
    const first = must(own[0], 'a member has a listener');
    const ports = new MemberPorts(plan, tls, [first, ...own.slice(1)]);
    const bound = await bothFamilies([
      ...ports.listeners,
      ...[...ports.#fronts, ...ports.#clients].map((at) => at.address),
    ]);
    ports.listeners = ports.listeners.map(bound);
    ports.#fronts = ports.#fronts.map((front) => ({ ...front, address: bound(front.address) }));
    ports.#clients = ports.#clients.map((at) => ({ ...at, address: bound(at.address) }));
    return ports;
  }

  /** The URL for clients on this machine. */
  get url(): string {
    return urlOf(must(this.#plan.clientListeners[0], 'a member has a client listener'));
  }

  /**
   * @param others the other members of this process, whose client ports are of the same kinds
   * @throws StartError when a port is unavailable
   */
  async open(others: readonly MemberPorts[], dataDirectory: string): Promise<void> {
    for (const [i, { address, tls, dial, hasGrpc }] of this.#clients.entries()) {
      const standby = others.flatMap((other) => other.#clients[i]?.dial ?? []);
      const port = clientPort(
        address,
        [dial, ...standby],
        this.#plan.variables,
        hasGrpc,
        dataDirectory,
      );
      this.#fronts.push({ port, address, tls, isForClients: true });
    }
    for (const { port, address, tls } of this.#fronts) {
      await port.listen(address, tls, (user) => this.#tls?.tokenOf(user) ?? null);
    }
  }

  /** Waits a bounded time for the calls of clients. Peers go on, for the hand-over. */
  async drain(timeoutMs: number): Promise<void> {
    const clients = this.#fronts.filter(({ isForClients }) => isForClients);
    await Promise.all(clients.map(({ port }) => port.drain(timeoutMs)));
  }

  close(): void {
    for (const { port } of this.#fronts) port.close();
  }

  #addClients(address: Address, hasGrpc: boolean): void {
    const { guardsLoopback } = this.#plan;
    const tls = (address.isTls && this.#tls?.clients) || null;
    const isForPages = 'host' in address && isLoopback(address.host) && !tls?.verifiesClients;
    const dial =
      guardsLoopback && isForPages ? dialerOf(this.#markedSocket('loopback')) : this.dial;
    this.#clients.push({ address, tls, dial, hasGrpc });
  }

  #addTls(tls: ProcessTls): void {
    const { name, peerListeners, trustsPeerCertificates, clustersHost } = this.#plan;
    const secret = trustsPeerCertificates ? this.bindings['PEER_SECRET'] : undefined;
    this.#addRestricted('peers', peerListeners, tls.peers, secret);
    if (tls.clients?.settings.namesUsers)
      this.bindings['EDGETCD_CERTIFICATE_KEY'] = tls.certificateKey;
    if (clustersHost !== undefined)
      this.services['CLUSTERS_HOST'] = tls.socket(clustersHost, 'clients');
    const report = new HttpServer(async (_, response) => {
      response.end(JSON.stringify(tls.fileStates()));
    });
    this.#addService('TLS_FILES', tls.socket(name, 'files'), report);
    if (tls.peers !== null)
      this.#addService('PEERS', tls.socket(name, 'dialer'), peerDialer(tls.peers));
    if (tls.discovery !== null)
      this.#addService('DISCOVERY', tls.socket(name, 'discovery'), peerDialer(tls.discovery));
  }

  /** Serves a binding of the Worker in this process. */
  #addService(binding: string, address: Address, server: Adapter): void {
    this.services[binding] = address;
    this.#fronts.push({ port: new Port(server), address, tls: null });
  }

  /** As in etcd, this port needs no login, so it presents the token of a scraper itself. */
  #addMetrics(listeners: readonly Address[]): void {
    if (listeners.length === 0) return;
    const token = this.bindings['EDGETCD_METRICS_TOKEN'] || randomBytes(32).toString('hex');
    this.bindings['EDGETCD_METRICS_TOKEN'] = token;
    this.#addRestricted('metrics', listeners, this.#tls?.clients ?? null, token);
  }

  /** @param bearer authorizes every request that arrives there */
  #addRestricted(
    use: RestrictedPort,
    at: readonly Address[],
    tls: TlsContext | null,
    bearer?: string,
  ): void {
    const headers = headersOf(use, bearer);
    const all = distinctListeners(at);
    this.listeners.push(
      ...all.filter(({ isTls }) => !isTls).map((plain) => ({ ...plain, headers })),
    );
    const secure = all.filter(({ isTls }) => isTls);
    if (secure.length === 0) return;
    const port = new Port(passingTo(this.#markedSocket(use, bearer)));
    for (const address of secure)
      this.#fronts.push({ port, address, tls: must(tls, 'an https URL has a certificate') });
  }

  /** The private socket at which workerd marks the requests for this use. */
  #markedSocket(use: RestrictedPort, bearer?: string): Address {
    const socket = must(this.#tls, 'the member has TLS').socket(this.#plan.name, use);
    if (!this.listeners.some((at) => nameOf(at) === socket.path)) {
      this.listeners.push({ ...socket, headers: headersOf(use, bearer) });
    }
    return socket;
  }
}

function headersOf(use: RestrictedPort, bearer?: string): Record<string, string> {
  return { [PORT_HEADER]: use, ...(bearer && { authorization: `Bearer ${bearer}` }) };
}

/**
 * The listeners of workerd without TLS. If peers share an address with clients, they connect
 * through the client port. Client ports reach the first, which is on loopback: the peer port, or a
 * random one.
 */
async function plainListeners({
  clientListeners,
  httpListeners = [],
  peerListeners,
  grpc,
}: PortPlan): Promise<Address[]> {
  if (!grpc) return distinctListeners([...clientListeners, ...httpListeners, ...peerListeners]);
  const covers = (each: Address, peer: Address): boolean =>
    nameOf(each) === nameOf(peer) ||
    ('host' in each && 'host' in peer && each.port === peer.port && isOnAll(each.host));
  const isClients = (peer: Address): boolean => clientListeners.some((each) => covers(each, peer));
  const peers = distinctListeners(peerListeners).filter((peer) => !isClients(peer));
  const own = peers.find((at) => 'host' in at && reachableHost(at.host) === HOST) ?? {
    host: HOST,
    port: await freePort(),
  };
  return [own, ...peers.filter((peer) => peer !== own)];
}

/** Connects to this address, whatever the URL. */
function dialerOf(to: Address): Dial {
  if ('path' in to) return (_, options) => connect({ ...options, path: to.path });
  const [dial, url] = [dialer(), new URL(urlOf(to))];
  return (_, options) => dial(url, options);
}

function passingTo(socket: Address): Adapter {
  const endpoint = new Endpoint(`http://${HOST}`, dialerOf(socket));
  return { take: (client) => splice(client, endpoint) };
}
