import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { PeerRelay, secretOf } from './peer_relay.ts';
import { BOOTSTRAP, type LinkFault, memberName, Shape } from './shape.ts';

/** `edgetcd member` for each member, as on machines of their own, with a relay between them. */
export class SeparateMembers extends Shape {
  /** A named cluster lives in one process, so its run needs no others. */
  readonly #members = this.options.plan.isNamed || this.options.plan.size === 1 ? [0] : [0, 1, 2];
  readonly urls = this.#members.map((member) => this.urlAt(this.#portsOf(member).client));
  readonly #relay = new PeerRelay(
    this.options.plan.hasTls ? (member) => this.certificateOf(member) : null,
  );
  readonly #wiped = new Set<number>();
  #listening: Promise<unknown> | null = null;

  async start(): Promise<void> {
    this.#listening ??= Promise.all(
      this.#members.map((member) => {
        const { relay, peer } = this.#portsOf(member);
        return this.#relay.listen(relay, member, peer);
      }),
    );
    await this.#listening;
    for (const member of this.#members) {
      const args = [BOOTSTRAP, 'member', ...this.#flagsOf(member)];
      const secret = this.options.plan.hasTls ? {} : { PEER_SECRET: secretOf(member) };
      this.keepRunning(memberName(member), args, secret);
    }
  }

  kill(member: number): Promise<void> {
    return this.end(memberName(member), 'SIGKILL');
  }

  override stop(member: number): Promise<void> {
    return this.end(memberName(member), 'SIGTERM');
  }

  override async wipe(member: number): Promise<void> {
    await this.kill(member);
    rmSync(join(this.dataDirectory, memberName(member)), { recursive: true });
    this.#wiped.add(member);
  }

  async setLinks(fault: { member: number; kind: LinkFault } | null): Promise<void> {
    this.#relay.fault = fault;
  }

  override async close(): Promise<void> {
    await super.close();
    this.#relay.close();
  }

  /** Follows etcd's runbook. */
  override async restoreOffline(file: string, bumpRevision: number): Promise<string | null> {
    await this.endAll('SIGTERM');
    rmSync(this.dataDirectory, { recursive: true });
    this.#wiped.clear();
    for (const member of this.#members) {
      const bump = ['--bump-revision', `${bumpRevision}`, '--mark-compacted'];
      const flags = [...this.#founderFlagsOf(member), ...bump];
      const failure = await this.command(['snapshot', 'restore', file, ...flags]);
      if (failure !== null) return failure;
    }
    return null;
  }

  #flagsOf(member: number): string[] {
    const { client, peer } = this.#portsOf(member);
    const clientUrl = this.urlAt(client);
    return [
      ...this.#founderFlagsOf(member),
      ...['--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl],
      ...['--listen-peer-urls', this.urlAt(peer)],
      ...['--initial-cluster-state', this.#wiped.has(member) ? 'existing' : 'new'],
      ...this.tlsFlagsOf(member),
    ];
  }

  #founderFlagsOf(member: number): string[] {
    const urlOf = (m: number) => this.urlAt(this.#portsOf(m).relay);
    return [
      ...['--name', memberName(member)],
      ...['--data-dir', join(this.dataDirectory, memberName(member))],
      ...['--initial-advertise-peer-urls', urlOf(member)],
      ...['--initial-cluster', this.#members.map((m) => `${memberName(m)}=${urlOf(m)}`).join()],
    ];
  }

  #portsOf(member: number) {
    const client = this.options.port + 3 * member;
    return { client, peer: client + 1, relay: client + 2 };
  }
}
