import type { ResponseHeader } from '../../../shared/api/gen/rpc_pb.ts';
import { idToUint64 } from '../identity.ts';
import type { ReaderEnvironment, ReaderNode } from './reader_node.ts';

/** Creates the headers of responses, which name the cluster, this member and the term. */
export class ResponseHeaders {
  readonly #node: ReaderNode;
  readonly #clusterId: bigint;
  readonly #memberId: bigint;

  constructor({ identity }: ReaderEnvironment, node: ReaderNode) {
    this.#node = node;
    this.#clusterId = idToUint64(identity.clusterId);
    this.#memberId = idToUint64(identity.memberId);
  }

  /** Those of the Cluster service have no revision. */
  create(revision = 0): ResponseHeader {
    // A literal: protobuf's create() would cost as much as the rest of a small response.
    return {
      $typeName: 'etcdserverpb.ResponseHeader',
      clusterId: this.#clusterId,
      memberId: this.#memberId,
      revision: BigInt(revision),
      raftTerm: BigInt(this.#node.soft.term),
    };
  }
}
