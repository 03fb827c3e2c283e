import { type Call, hasEnded } from '../../../shared/api/auth/admission.ts';
import type { Admission, PlainReply } from '../../../shared/api/call.ts';
import type { ClusterReply, ClusterRequest } from '../../../shared/api/clusters/request.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeError } from '../../../shared/api/errors/error_body.ts';
import { UsageHistory } from '../../../shared/metrics/usage.ts';
import { recordedSuccessors } from '../../member/membership/forwarding.ts';
import { recordedUsage } from '../../member/platform/usage_row.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { describeLevel } from '../clusters/deployment_level.ts';
import { NamedCluster } from '../clusters/named_cluster.ts';
import type { ObjectPlatform } from '../platform/object_platform.ts';
import { type ObjectStart, objectName } from '../platform/object_role.ts';
import type { MemberLifecycle } from './member_lifecycle.ts';

/** Serves the requests about the named cluster of an object, and starts its member for them. */
export class ClusterEndpoint {
  readonly #object: ObjectStart & { readonly call: Call };
  readonly #lifecycle: MemberLifecycle;
  readonly #platform: ObjectPlatform;
  readonly #env: MemberBindings;
  #cluster: NamedCluster | null = null;

  constructor(
    object: ObjectStart & { readonly call: Call },
    lifecycle: MemberLifecycle,
    env: MemberBindings,
  ) {
    this.#object = object;
    this.#lifecycle = lifecycle;
    this.#platform = lifecycle.platform;
    this.#env = env;
  }

  /** The object's named cluster, also before the member has started; null if it is in none. */
  get named(): NamedCluster | null {
    const lifecycle = this.#lifecycle;
    this.#cluster ??= NamedCluster.of(objectName(this.#platform), {
      sql: this.#platform.sql,
      storage: this.#platform.ctx.storage,
      bindings: this.#env,
      call: (...call) => this.#object.call(...call),
      server: () => lifecycle.server,
      successors: () => recordedSuccessors(this.#platform.sql),
      unloadUsage: () => this.#platform.meter.usage.unload(),
      fedLocations: () => {
        return new UsageHistory(recordedUsage(this.#platform.sql), Date.now()).replicas;
      },
      nowMs: () => Date.now(),
      sleep: (ms) => new Promise((resolve) => this.#platform.schedule(resolve, ms)),
      restart: (reason) => lifecycle.restart(reason),
    });
    return this.#cluster;
  }

  /** Creates, describes, changes or deletes the named cluster of this object. */
  async serve(request: ClusterRequest): Promise<ClusterReply> {
    if (request.kind === 'describe') {
      const { usage } = this.#platform.meter;
      if (!this.#object.isOpen && this.named?.definition) usage.load();
      return (
        this.named?.describe(usage) ?? describeLevel(this.#platform.sql, this.#lifecycle.data.state)
      );
    }
    if (!this.#object.isOpen) await this.#object.open();
    return this.#cluster ? this.#change(this.#cluster, request) : { outcome: 'absent' };
  }

  /** Continues a creation or a deletion that was interrupted. @returns false if there is none */
  async resume(): Promise<boolean> {
    if (!this.#cluster?.isUnfinished) return false;
    await this.#change(this.#cluster, { kind: 'describe' });
    return true;
  }

  async #change(cluster: NamedCluster, request: ClusterRequest): Promise<ClusterReply> {
    const { forwarding, directory } = this.#lifecycle;
    // The first member still decides about the cluster after a move has removed it.
    const list =
      forwarding && request.kind === 'changeLimits' ? await forwarding.search() : directory;
    if (forwarding && request.kind === 'changeLimits' && list === null) {
      return { outcome: 'failed', reason: 'no member responds' };
    }
    const names = (list?.members ?? []).map(({ name }) => name);
    const reply = await cluster.handle(request, names);
    if (reply.outcome === 'created') await this.#object.reopen();
    return reply;
  }

  /** Checks an admission where no method of v3 does. @returns the error for one that has ended */
  refusal(admission: Admission | undefined): PlainReply | null {
    if (admission === undefined || !hasEnded(admission, this.named?.definition ?? null, Date.now()))
      return null;
    return { contentType: 'application/json', ...encodeError(EtcdError.of('invalidAuthToken')) };
  }
}
