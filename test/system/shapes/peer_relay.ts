import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls, createServer as createTlsServer, type TLSSocket } from 'node:tls';
import type { Issued } from '../../e2e/certificates.ts';
import { authority } from '../tls.ts';
import { type LinkFault, SLOW_LINK_BYTES_PER_SECOND } from './shape.ts';

const SLICE_BYTES = 4_096;
const POLL_MS = 20;

/** Without TLS, the relay knows where a connection comes from by the secret of each member. */
export function secretOf(member: number): string {
  return `the-secret-of-the-system-test-for-member-${member}`;
}

/**
 * The network between members. It listens at their peer URLs, and holds or paces the bytes of one
 * member without closing its connections.
 */
export class PeerRelay {
  fault: { member: number; kind: LinkFault } | null = null;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();
  /** When each direction of the slow link is free again; all connections share it. */
  readonly #freeAtMs = { inward: 0, outward: 0 };

  readonly #certificateOf: ((member: number) => Issued) | null;

  /** @param certificateOf with TLS, the relay shows each end the certificate of the other */
  constructor(certificateOf: ((member: number) => Issued) | null) {
    this.#certificateOf = certificateOf;
  }

  async listen(port: number, member: number, memberPort: number): Promise<void> {
    const relay = (near: Socket): void => this.#relay(near, member, memberPort);
    const tls = this.#tlsOf(member);
    const server = tls
      ? createTlsServer({ ...tls, requestCert: true, noDelay: true }, relay)
      : createServer({ noDelay: true }, relay);
    this.#servers.push(server);
    await once(server.listen(port, '127.0.0.1'), 'listening');
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #tlsOf(member: number) {
    return this.#certificateOf && authority().files.clientOptions(this.#certificateOf(member));
  }

  #relay(near: Socket, to: number, port: number): void {
    let from = this.#certificateOf
      ? Number((near as TLSSocket).getPeerCertificate().subject.CN)
      : -1;
    const [address, tls] = [{ port, host: '127.0.0.1' }, this.#tlsOf(from)];
    const far = (tls ? connectTls({ ...address, ...tls }) : connect(address)).setNoDelay();
    // The first bytes of each HTTP request have its headers.
    const withSecret = (bytes: Buffer): Buffer => {
      const stem = secretOf(to).slice(0, -1);
      const at = bytes.subarray(0, SLICE_BYTES).indexOf(stem);
      if (at < 0) return bytes;
      from = Number(bytes.toString('latin1', at + stem.length, at + stem.length + 1));
      bytes.write(secretOf(to), at);
      return bytes;
    };
    void this.#pump(near, far, withSecret, () => [from, to]);
    void this.#pump(
      far,
      near,
      (bytes) => bytes,
      () => [to, from],
    );
  }

  async #pump(source: Socket, sink: Socket, edit: (bytes: Buffer) => Buffer, way: () => number[]) {
    this.#sockets.add(source.on('error', () => {}));
    try {
      for await (const received of source) {
        for (let rest = edit(received); rest.length > 0 && !sink.destroyed; ) {
          const length = await this.#admit(way(), rest.length);
          sink.write(rest.subarray(0, length));
          rest = rest.subarray(length);
        }
      }
    } catch {
      // A member was killed.
    }
    sink.destroySoon();
    this.#sockets.delete(source);
  }

  /** Waits for the link. @returns how many of the bytes may pass */
  async #admit(way: readonly number[], length: number): Promise<number> {
    if (this.fault === null || !way.includes(this.fault.member)) return length;
    if (this.fault.kind === 'cut') return sleep(POLL_MS, 0);
    const direction = way[0] === this.fault.member ? 'outward' : 'inward';
    const admitted = Math.min(length, SLICE_BYTES);
    // A timer that fires late does not lower the rate.
    const startMs = Math.max(this.#freeAtMs[direction], performance.now() - 5 * POLL_MS);
    this.#freeAtMs[direction] = startMs + (1_000 * admitted) / SLOW_LINK_BYTES_PER_SECOND;
    return sleep(Math.max(0, this.#freeAtMs[direction] - performance.now()), admitted);
  }
}
