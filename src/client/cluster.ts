import type { Member } from '../shared/api/gen/messages.ts';
import type { CallOptions } from './options.ts';
import { withToJson } from './to_json.ts';
import type { Calls } from './transport/calls.ts';

/** The membership of the cluster. */
export class Cluster {
  /** Not #calls, because `etcd.cluster` is a function with the properties of such an object. */
  private readonly calls: Calls;

  constructor(calls: Calls) {
    this.calls = calls;
  }

  /** All members. */
  async memberList(options?: CallOptions): Promise<readonly Member[]> {
    return withToJson(await this.calls.unary('/v3/cluster/member/list', {}, options)).members;
  }

  /** Adds a member. Start it afterwards. @returns the member, with its id */
  async memberAdd(
    peerURLs: readonly string[],
    { isLearner = false, ...options }: CallOptions & { readonly isLearner?: boolean } = {},
  ): Promise<Member | undefined> {
    const request = { peerURLs, isLearner };
    return withToJson(await this.calls.unary('/v3/cluster/member/add', request, options)).member;
  }

  /** Removes a member. It can never rejoin under this id. */
  async memberRemove(ID: bigint, options?: CallOptions): Promise<void> {
    await this.calls.unary('/v3/cluster/member/remove', { ID }, options);
  }

  /** Changes the peer URLs of a member. */
  async memberUpdate(
    ID: bigint,
    peerURLs: readonly string[],
    options?: CallOptions,
  ): Promise<void> {
    await this.calls.unary('/v3/cluster/member/update', { ID, peerURLs }, options);
  }

  /** Promotes a learner to a voter. */
  async memberPromote(ID: bigint, options?: CallOptions): Promise<void> {
    await this.calls.unary('/v3/cluster/member/promote', { ID }, options);
  }
}
