import { create } from '@bufbuild/protobuf';
import { ANONYMOUS } from '../../../shared/api/call.ts';
import { ERRORS, EtcdError } from '../../../shared/api/errors/error.ts';
import { type V2Change, V2ChangeSchema, V2Method } from '../../../shared/api/gen/command_pb.ts';
import { AlarmType } from '../../../shared/api/gen/rpc_pb.ts';
import { marshalledSize } from '../../../shared/api/protobuf/message_size.ts';
import type { KeysRequest } from '../../../shared/api/v2/keys_request.ts';
import { insufficientCredentials, V2Error } from '../../../shared/api/v2/v2_error.ts';
import {
  encodeBareV2Event,
  encodeV2Event,
  isCreation,
  type V2Event,
  type V2Node,
} from '../../../shared/api/v2/v2_event.ts';
import { limits } from '../../../shared/config.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { EventLoopYield } from '../../member/platform/event_loop_yield.ts';
import type { RunningMember } from '../../member/running_member.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { checkWritable } from '../../state/v2/node_commands.ts';
import { KEYS_ROOT } from '../../state/v2/node_path.ts';
import { V2Accounts } from '../../state/v2/v2_users.ts';
import type { StoreStats } from './store_stats.ts';
import { clusterHeader, type V2Answer, v2Json } from './v2_reply.ts';

const METHODS = { PUT: V2Method.PUT, POST: V2Method.POST, DELETE: V2Method.DELETE } as const;

/** Actions whose response `noValueOnSuccess` shortens. */
const VALUED: ReadonlySet<string> = new Set(['set', 'compareAndSwap', 'create', 'update']);

/** The result of a read, and the indexes of the state from which it was read. */
export interface V2Read {
  readonly event: V2Event;
  readonly etcdIndex: number;
  readonly raftIndex: number;
}

/** Reads and changes keys. Requests that wait are in v2_waits.ts. */
export class V2Keys {
  readonly #member: RunningMember;
  readonly #stats: StoreStats;
  readonly #eventLoopYield: EventLoopYield;

  constructor(member: RunningMember, stats: StoreStats) {
    this.#member = member;
    this.#stats = stats;
    this.#eventLoopYield = new EventLoopYield((callback) => member.environment.defer(callback));
  }

  /** @param user the authenticated user; empty for a guest. @throws EtcdError */
  async serve(request: KeysRequest, user: string): Promise<V2Answer> {
    const { method } = request;
    if (method === 'GET' || method === 'HEAD') return this.#read(request, user);
    const { event, index } = await this.change({ ...request, method }, user);
    const isBare = request.noValueOnSuccess && VALUED.has(event.action);
    return this.#answer(event, event.node.modifiedIndex, index, isBare);
  }

  /** Serves a read, which waits for no I/O and so must yield to other requests. */
  async #read(request: KeysRequest, user: string): Promise<V2Answer> {
    try {
      const turn = this.#eventLoopYield.begin();
      if (turn) await turn;
      const { event, etcdIndex, raftIndex } = await this.get(request, user);
      return this.#answer(event, etcdIndex, raftIndex);
    } finally {
      this.#eventLoopYield.end();
    }
  }

  /**
   * Returns the node with the indexes from which clients can wait for changes. @throws EtcdError
   */
  async get({ path, recursive, quorum }: KeysRequest, user: string): Promise<V2Read> {
    if (quorum) await this.#member.consensus.linearizable(ANONYMOUS);
    const { machine, environment } = this.#member;
    checkReadable(machine.v2, user, path, recursive);
    try {
      const event = machine.v2.get(treePath(path), recursive, environment.wallClockMs());
      this.#stats.get(true);
      return { event, etcdIndex: machine.v2.index, raftIndex: machine.appliedIndex };
    } catch (error) {
      this.#stats.get(false);
      throw error;
    }
  }

  /** @throws EtcdError */
  async change(
    request: KeysRequest & { readonly method: keyof typeof METHODS },
    user: string,
  ): Promise<{ readonly event: V2Event; readonly index: number }> {
    const result = await this.#propose(this.#command(request, user));
    return { event: result.response as V2Event, index: result.index };
  }

  #command(request: KeysRequest & { readonly method: keyof typeof METHODS }, user: string) {
    const { method, path, prevExist, ttlSeconds } = request;
    const isDeep = path.split('/').length > limits.v2PathDepthMax;
    if (isDeep || utf8(path).length > limits.v2PathBytesMax) throw tooLarge();
    const { value, dir, recursive, refresh, prevValue } = request;
    return create(V2ChangeSchema, {
      method: METHODS[method],
      path: treePath(path),
      ...{ value, dir, recursive, refresh, prevValue, user },
      prevIndex: BigInt(request.prevIndex),
      ...(prevExist === null ? {} : { prevExist }),
      expirationMs: BigInt(this.#expirationMs(ttlSeconds)),
    });
  }

  /**
   * The expiration by this member's clock. The command contains it, so all members use the same.
   */
  #expirationMs(ttlSeconds: number | null): number {
    if (ttlSeconds === null || ttlSeconds > limits.v2TtlSecondsMax) return 0;
    return Math.max(1, this.#member.environment.databaseClockMs() + ttlSeconds * 1000);
  }

  async #propose(value: V2Change): Promise<ApplyResult> {
    const { environment, quota, consensus } = this.#member;
    const request = { case: 'v2Change', value } as const;
    if (marshalledSize(value) > environment.config.requestBytesMax) throw tooLarge();
    if (!quota.admits(request)) {
      const check = () => checkWritable(new V2Accounts(this.#member.machine.v2), value);
      await new Promise<void>((resolve, reject) =>
        quota.awaitRoom(request, check, (error) => (error ? reject(error) : resolve())),
      );
    }
    if (this.#isFull && value.method !== V2Method.DELETE && !value.refresh) {
      // The operator may have disarmed the alarm at another member.
      await consensus.linearizable(ANONYMOUS);
      if (this.#isFull) throw EtcdError.of('noSpace');
    }
    return consensus.proposeOwn(request, ANONYMOUS);
  }

  /** Unlike a command of v3, one of v2 is applied in spite of this alarm. */
  get #isFull(): boolean {
    return this.#member.machine.alarms().some(({ alarm }) => alarm === AlarmType.NOSPACE);
  }

  #answer(event: V2Event, etcdIndex: number, raftIndex: number, isBare = false): V2Answer {
    const headers = {
      ...clusterHeader(this.#member.environment.identity.clusterId),
      ...indexHeaders(etcdIndex, raftIndex, this.#member.node.soft.term),
    };
    const body = isBare ? encodeBareV2Event(event) : encodeV2Event(shownToClients(event));
    if (body.length > this.#member.environment.config.memory.responseBytesMax) throw tooLarge();
    return v2Json(isCreation(event) ? 201 : 200, headers, body);
  }
}

export function indexHeaders(etcdIndex: number, raftIndex: number, term: number) {
  return {
    'X-Etcd-Index': String(etcdIndex),
    'X-Raft-Index': String(raftIndex),
    'X-Raft-Term': String(term),
  };
}

/** @throws V2Error */
export function checkReadable(
  reader: ConstructorParameters<typeof V2Accounts>[0],
  user: string,
  key: string,
  recursive: boolean,
): void {
  const access = { key, isWrite: false, recursive };
  if (!new V2Accounts(reader).mayAccess(user, access)) throw insufficientCredentials();
}

/** The path of a client's key in the tree. */
export function treePath(path: string): string {
  return path === '/' ? KEYS_ROOT : KEYS_ROOT + path;
}

/** The event with the keys that clients use. */
export function shownToClients({ action, node, prevNode }: V2Event): V2Event {
  return { action, node: shown(node), prevNode: prevNode === null ? null : shown(prevNode) };
}

function shown(node: V2Node): V2Node {
  return { ...node, key: node.key.slice(KEYS_ROOT.length), nodes: node.nodes.map(shown) };
}

function tooLarge(): EtcdError {
  return new V2Error(300, ERRORS.requestTooLarge[1], 0);
}
