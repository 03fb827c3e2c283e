import { create, type MessageInitShape } from '@bufbuild/protobuf';
import type { ApplyResult } from '../../../src/server/state/apply_result.ts';
import type { Change } from '../../../src/server/state/mvcc/change.ts';
import { SnapshotReceiver } from '../../../src/server/state/snapshot.ts';
import {
  type CommittedEntry,
  type OpenSnapshot,
  StateMachine,
} from '../../../src/server/state/state_machine.ts';
import { MemoryTableStore } from '../../../src/server/state/store/memory_store.ts';
import { type Caller, NOBODY } from '../../../src/shared/api/auth/caller.ts';
import { encodeCommand } from '../../../src/shared/api/command.ts';
import { EtcdError } from '../../../src/shared/api/errors/error.ts';
import {
  ClusterVersionSetSchema,
  type Command,
  DowngradeInfoSetSchema,
} from '../../../src/shared/api/gen/command_pb.ts';
import type { KeyValue } from '../../../src/shared/api/gen/kv_pb.ts';
import {
  CompactionRequestSchema,
  type CompareSchema,
  DeleteRangeRequestSchema,
  IncrementRequestSchema,
  LeaseGrantRequestSchema,
  LeaseRevokeRequestSchema,
  PutRequestSchema,
  RangeRequestSchema,
  type RangeResponse,
  type RequestOp,
  RequestOpSchema,
  TxnRequestSchema,
} from '../../../src/shared/api/gen/rpc_pb.ts';
import {
  FEATURE_LEVEL,
  type Feature,
  levelBefore,
  levelOf,
} from '../../../src/shared/config/features.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { textOf, utf8 } from '../../../src/shared/lib/bytes.ts';

type PutFields = Omit<MessageInitShape<typeof PutRequestSchema>, 'key' | 'value' | '$typeName'>;
type RangeFields = Omit<
  MessageInitShape<typeof RangeRequestSchema>,
  'key' | 'rangeEnd' | '$typeName'
>;
type IncrementFields = Partial<Record<'by' | 'min' | 'max' | 'ttl', bigint>>;
type TxnFields = MessageInitShape<typeof TxnRequestSchema>;
export type CompareFields = MessageInitShape<typeof CompareSchema>;

/** Short forms of requests, with text as keys and values. */
export const put = (key: string, value = '', fields: PutFields = {}) =>
  create(PutRequestSchema, { ...fields, key: utf8(key), value: utf8(value) });
export const range = (key: string, rangeEnd = '', fields: RangeFields = {}) =>
  create(RangeRequestSchema, { ...fields, key: utf8(key), rangeEnd: utf8(rangeEnd) });
export const deleteRange = (key: string, rangeEnd = '', prevKv = false) =>
  create(DeleteRangeRequestSchema, { key: utf8(key), rangeEnd: utf8(rangeEnd), prevKv });
export const increment = (key: string, { by, min, max, ttl = 0n }: IncrementFields = {}) =>
  create(IncrementRequestSchema, {
    ...{ key: utf8(key), ttl },
    ...(by !== undefined && { step: { case: 'by', value: by } }),
    ...(min !== undefined && { lowerBound: { case: 'min', value: min } }),
    ...(max !== undefined && { upperBound: { case: 'max', value: max } }),
  });
export const txn = (fields: TxnFields) => create(TxnRequestSchema, fields);

/** Operations of a transaction. */
export const ops = {
  put: (...of: Parameters<typeof put>): RequestOp => op({ case: 'requestPut', value: put(...of) }),
  range: (...of: Parameters<typeof range>): RequestOp =>
    op({ case: 'requestRange', value: range(...of) }),
  delete: (...of: Parameters<typeof deleteRange>): RequestOp =>
    op({ case: 'requestDeleteRange', value: deleteRange(...of) }),
  increment: (...of: Parameters<typeof increment>): RequestOp =>
    op({ case: 'requestIncrement', value: increment(...of) }),
  txn: (fields: TxnFields): RequestOp => op({ case: 'requestTxn', value: txn(fields) }),
};

function op(request: RequestOp['request']): RequestOp {
  return create(RequestOpSchema, { request });
}

/** A state machine without a log. */
export class Single {
  store = new MemoryTableStore();
  machine = new StateMachine(this.store);
  /** The time of the next commands. */
  timeMs = 0;
  #sequence = 0;

  /** Applies a command and returns its result. */
  apply(request: Command['request']): ApplyResult {
    return must(this.applyData(this.encode(request, 1, ++this.#sequence)), 'no result');
  }

  encode(request: Command['request'], epoch: number, sequence: number): Uint8Array {
    const origin = { memberId: 'm1', epoch: BigInt(epoch), sequence: BigInt(sequence) };
    return encodeCommand({ ...origin, timeMs: BigInt(this.timeMs), request });
  }

  applyData(data: Uint8Array): ApplyResult | null {
    return applyWhole(this.machine, { index: this.machine.appliedIndex + 1, term: 1, data });
  }

  /** The response that a client gets, or the error message. */
  answer(request: Command['request']): unknown {
    const { response, error } = this.apply(request);
    return error ? error.message : response;
  }

  /** Lets the state machine use the features up to that level: by default all of this release. */
  enableFeatures(featureLevel = FEATURE_LEVEL): void {
    const value = create(ClusterVersionSetSchema, { version: '3.5.0', featureLevel });
    this.apply({ case: 'clusterVersionSet', value });
  }

  /** Downgrades the cluster release by release, to the level that has introduced the feature. */
  downgradeTo(feature: Feature): void {
    while (levelBefore(this.machine.version.featureLevel) >= levelOf(feature)) {
      for (const enabled of [true, false]) {
        const value = create(DowngradeInfoSetSchema, { enabled, targetVersion: '3.4.0' });
        this.apply({ case: 'downgradeInfoSet', value });
      }
    }
  }

  put(...of: Parameters<typeof put>): unknown {
    return this.answer({ case: 'put', value: put(...of) });
  }

  delete(...of: Parameters<typeof deleteRange>): unknown {
    return this.answer({ case: 'deleteRange', value: deleteRange(...of) });
  }

  txn(fields: TxnFields): unknown {
    return this.answer({ case: 'txn', value: txn(fields) });
  }

  compact(revision: number): unknown {
    const value = create(CompactionRequestSchema, { revision: BigInt(revision) });
    return this.answer({ case: 'compaction', value });
  }

  grant(ID: bigint, TTL = 60n): unknown {
    return this.answer({
      case: 'leaseGrant',
      value: create(LeaseGrantRequestSchema, { ID, TTL }),
    });
  }

  revoke(ID: bigint): unknown {
    return this.answer({ case: 'leaseRevoke', value: create(LeaseRevokeRequestSchema, { ID }) });
  }

  range(...of: Parameters<typeof range>): RangeResponse | string {
    try {
      return this.machine.range(range(...of));
    } catch (error) {
      if (error instanceof EtcdError) return error.message;
      throw error;
    }
  }

  /** The keys of a range as `key=value`, or the error message. */
  found(...of: Parameters<typeof range>): readonly string[] | string {
    const response = this.range(...of);
    return typeof response === 'string' ? response : response.kvs.map(brief);
  }

  /** Restarts the machine; unflushed changes are lost. */
  restart(): void {
    this.machine = new StateMachine(this.store);
  }

  /** The chunks of a complete snapshot. */
  snapshotChunks(snapshot: OpenSnapshot = this.machine.openSnapshot()): Uint8Array[] {
    const chunks: Uint8Array[] = [];
    for (let chunk = snapshot.next(); chunk !== null; chunk = snapshot.next()) chunks.push(chunk);
    snapshot.close();
    return chunks;
  }
}

/** A machine restored from these chunks. */
export function installed(chunks: readonly Uint8Array[]): StateMachine {
  const store = new MemoryTableStore();
  const receiver = new SnapshotReceiver(store);
  for (const chunk of chunks) receiver.write(chunk);
  receiver.finish();
  store.stageInstall();
  return new StateMachine(store);
}

/** `key=value`. */
export function brief({ key, value }: KeyValue): string {
  return `${textOf(key)}=${textOf(value)}`;
}

/** Applies all slices of an entry. The result has the changes of all of them. */
export function applyWhole(
  machine: StateMachine,
  entry: CommittedEntry,
  between?: () => void,
): ApplyResult | null {
  const earlier: Change[] = [];
  for (;;) {
    const result = machine.apply(entry, (changes) => earlier.push(...changes));
    if (!machine.isMidEntry)
      return (
        result && { ...result, changes: [...earlier, ...result.changes], hasEarlierChanges: false }
      );
    between?.();
  }
}

/** A lease and, if wanted, its keys. @throws EtcdError */
export function leaseInfo(
  machine: StateMachine,
  id: bigint,
  withKeys: boolean,
  caller: Caller = NOBODY,
) {
  const keys = withKeys ? machine.budget.runWhole(machine.reads.leaseKeys(id, caller)) : [];
  const lease = machine.reads.lease(id);
  return lease && { ...lease, keys };
}
