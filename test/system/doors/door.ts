import type { DescMethod, Message } from '@bufbuild/protobuf';
import { Code } from '../../../src/shared/api/errors/client_errors.ts';
import {
  type Freshness,
  freshnessHeaders,
  type Provenance,
} from '../../../src/shared/api/freshness.ts';
import type { WatchCreateRequest, WatchResponse } from '../../../src/shared/api/gen/rpc_pb.ts';
import { METHODS } from '../../../src/shared/api/methods.ts';
import type { SessionPath } from '../../../src/shared/api/session/methods.ts';
import { must } from '../../../src/shared/lib/assert.ts';

/** Where a client connects. */
export interface Target {
  /** The URL of the deployment, or of one member of a federation. */
  readonly url: string;
  /** The address of gRPC; null if the run has no bridge. */
  readonly grpc: string | null;
  /** A named cluster; null: the deployment's own. */
  readonly cluster: string | null;
  /** One of the members behind the URL; null: the gateway chooses. Only some doors obey it. */
  readonly member: string | null;
  readonly token: string | null;
  /** What every call asks for, by JSON, a session or gRPC. */
  readonly freshness?: Freshness;
  /** Gets what the response to such a call states. */
  readonly onProvenance?: (provenance: Provenance | undefined) => void;
}

/** One way into the cluster. Every door takes and returns etcd's own messages. */
export interface Door {
  /** Also sends one keepalive. @throws CallError */
  call(method: DescMethod, request: Message, timeoutMs: number): Promise<Message>;
  close(): void;
}

export interface WatchOptions {
  readonly request: WatchCreateRequest;
  readonly requireLeader: boolean;
  readonly signal: AbortSignal;
}

/** The responses of one watch, until the stream ends or the signal fires. It throws on errors. */
export type WatchTransport = (
  target: Target,
  options: WatchOptions,
) => AsyncIterable<WatchResponse>;

/** A call that failed. */
export class CallError extends Error {
  override readonly name = 'CallError';
  readonly code: number;
  /** The answer promises that the request had no effect, and never will have one. */
  readonly isNotDone: boolean;

  constructor(code: number, message: string, isNotDone = saysNotDone(code, message)) {
    super(message);
    this.code = code;
    this.isNotDone = isNotDone;
  }

  /** The client has named a member that is being replaced. */
  get isMemberGone(): boolean {
    return this.message === 'etcdserver: member not found';
  }

  /** The connection failed, or the client gave up. */
  static lost(cause: unknown): CallError {
    return new CallError(Code.unavailable, `no answer: ${cause}`, false);
  }
}

const OPEN_CODES: readonly number[] = [
  Code.canceled,
  Code.unknown,
  Code.deadlineExceeded,
  Code.internal,
  Code.unavailable,
];

/**
 * The table of failed requests in docs/reference/errors.md, as a user reads it. The test does
 * not import the product's rule, because it checks that rule.
 */
function saysNotDone(code: number, message: string): boolean {
  return (
    !OPEN_CODES.includes(code) || /^etcdserver: (too many requests(: .*)?|no leader)$/.test(message)
  );
}

export function pathOf({ parent, name }: DescMethod): SessionPath {
  const method = METHODS.find((each) => each.service === parent.typeName && each.name === name);
  return must(method, `${name} has a path`).path as SessionPath;
}

export function clusterUrl({ url, cluster }: Pick<Target, 'url' | 'cluster'>): string {
  return cluster === null ? url : `${url}/clusters/${cluster}`;
}

export function headersOf({ token, member, freshness = {} }: Target, requireLeader = false) {
  return {
    ...(token !== null && { authorization: `Bearer ${token}` }),
    ...(member !== null && { 'x-etcd-endpoint': member }),
    ...freshnessHeaders(freshness),
    ...(requireLeader && { 'grpc-metadata-hasleader': 'true' }),
  };
}
