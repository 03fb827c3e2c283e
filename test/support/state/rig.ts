import { create, type DescMessage, type MessageShape, toJsonString } from '@bufbuild/protobuf';
import { expect } from 'vitest';
import { eventOf } from '../../../src/server/state/mvcc/event.ts';
import { recordsOf } from '../../../src/server/state/mvcc/history.ts';
import { ALL_KEYS } from '../../../src/server/state/mvcc/key_range.ts';
import type { RevisionInfo } from '../../../src/server/state/mvcc/revision_info.ts';
import { historyKey, isKeyRecord } from '../../../src/server/state/mvcc/version_codec.ts';
import { SnapshotReceiver } from '../../../src/server/state/snapshot.ts';
import {
  type CommittedEntry,
  type OpenSnapshot,
  StateMachine,
} from '../../../src/server/state/state_machine.ts';
import {
  type MemoryStoreImage,
  MemoryTableStore,
} from '../../../src/server/state/store/memory_store.ts';
import type { TableName } from '../../../src/server/state/store/table_store.ts';
import { validateTxn } from '../../../src/server/state/validate.ts';
import { encodeCommand } from '../../../src/shared/api/command.ts';
import { EtcdError } from '../../../src/shared/api/errors/error.ts';
import { ClusterVersionSetSchema, type Command } from '../../../src/shared/api/gen/command_pb.ts';
import { EventSchema } from '../../../src/shared/api/gen/kv_pb.ts';
import { ReadLeasesResponseSchema, SealPhase } from '../../../src/shared/api/gen/read_lease_pb.ts';
import {
  CompactionResponseSchema,
  DeleteRangeResponseSchema,
  LeaseGrantResponseSchema,
  LeaseRevokeResponseSchema,
  PutResponseSchema,
  type RangeRequest,
  RangeRequestSchema,
  RangeResponseSchema,
  TxnResponseSchema,
} from '../../../src/shared/api/gen/rpc_pb.ts';
import { FEATURE_LEVEL } from '../../../src/shared/config/features.ts';
import { limits } from '../../../src/shared/config.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { mapKey } from '../../../src/shared/lib/bytes.ts';
import { eventsFrom } from './events.ts';
import { Model } from './model.ts';
import { isUnder } from './seal_model.ts';
import { applyWhole, leaseInfo } from './single.ts';
import { obsoleteRows } from './work.ts';

const RESPONSES: Partial<Record<NonNullable<Command['request']['case']>, DescMessage>> = {
  put: PutResponseSchema,
  deleteRange: DeleteRangeResponseSchema,
  txn: TxnResponseSchema,
  compaction: CompactionResponseSchema,
  leaseGrant: LeaseGrantResponseSchema,
  leaseRevoke: LeaseRevokeResponseSchema,
  leaseExpire: LeaseRevokeResponseSchema,
  readLeases: ReadLeasesResponseSchema,
};

/** A difference between machine and model. Its own class distinguishes it from a broken test. */
export class Mismatch extends Error {
  override readonly name = 'Mismatch';
}

interface Sending {
  readonly snapshot: OpenSnapshot;
  readonly target: MemoryTableStore;
  readonly receiver: SnapshotReceiver;
  readonly model: Model;
  readonly chain: number;
}

const EVERY_KEY = create(RangeRequestSchema, {
  key: Uint8Array.of(0),
  rangeEnd: Uint8Array.of(0),
  countOnly: true,
});

/** A state machine on a disk that can crash, compared with the model. */
export class Rig {
  /** Whether the database uses its headroom. */
  isFull = false;
  #store = new MemoryTableStore();
  #machine: StateMachine;
  #model = new Model();
  #entries: CommittedEntry[] = [];
  #chains: number[] = [0];
  #durable: MemoryStoreImage;
  #hashes = new Map<number, number>();
  /** Time and user of each revision. */
  #infos = new Map<number, RevisionInfo>();
  #sending: Sending | null = null;

  constructor() {
    this.#machine = this.#open(this.#store);
    const features = { version: '3.5.0', featureLevel: FEATURE_LEVEL };
    const value = create(ClusterVersionSetSchema, features);
    const origin = { memberId: 'm1', epoch: 1n, sequence: 1n };
    this.#apply(encodeCommand({ ...origin, request: { case: 'clusterVersionSet', value } }));
    this.#durable = this.#store.image();
  }

  #open(store: MemoryTableStore): StateMachine {
    store.roomBytes = () => (this.isFull ? -1 : Number.POSITIVE_INFINITY);
    const previousWanted = () => this.#previousWanted();
    return new StateMachine(store, { memory: limits, needsPrevKv: previousWanted });
  }

  /** Alternates, so that puts find the previous version in every possible way. */
  #previousWanted(): boolean {
    return this.#entries.length % 4 === 0;
  }

  get revision(): bigint {
    return this.#model.revision;
  }

  get sealGeneration(): number {
    return this.#model.seal.generation;
  }

  get machine(): StateMachine {
    return this.#machine;
  }

  get store(): MemoryTableStore {
    return this.#store;
  }

  /**
   * Applies a command to both, unless a member would reject it before proposing it.
   * @param onlyInTerm the term that the command is bound to; the entry has term 1
   */
  command(request: Command['request'], repeated = false, onlyInTerm = 0n): void {
    if (request.case === 'txn' && !isValid(request.value)) return;
    const sequence = BigInt(this.#entries.length + 1);
    const origin = { memberId: 'm1', epoch: 1n, sequence, onlyInTerm };
    const info = this.#nextInfo();
    const author = { timeMs: BigInt(info.timeMs), username: info.user, subject: '' };
    const data = encodeCommand({ ...origin, ...author, request });
    this.#apply(data);
    const model = this.#model.apply(request, onlyInTerm > 1n, this.#entries.length);
    const result = must(this.#last, 'no result');
    const schema = RESPONSES[must(request.case, 'no case')];
    same(`error of ${request.case}`, result.error?.message ?? null, model.error);
    same(
      `response of ${request.case}`,
      schema && result.response && shown(schema, result.response as MessageShape<DescMessage>),
      schema && model.response && shown(schema, model.response as MessageShape<DescMessage>),
    );
    if (result.changes.length > 0) {
      const events = result.changes.map(({ version, previous }) =>
        eventOf(version, this.#machine.events.previous(version, previous)),
      );
      same(
        'events',
        events.map((event) => shown(EventSchema, event)),
        this.#model.eventsFrom(this.#model.revision).map((event) => shown(EventSchema, event)),
      );
    }
    same('revision', BigInt(this.#machine.revision), this.#model.revision);
    if (result.changes.length > 0) this.#infos.set(this.#machine.revision, info);
    same('compact revision', BigInt(this.#machine.compactRevision), this.#model.compactRevision);
    sameSeal(this.#machine, this.#model);
    if (repeated) this.#repeat(data);
  }

  /** The clocks of members differ, so that time also goes back. */
  #nextInfo(): RevisionInfo {
    const count = this.#entries.length;
    const user = must(['', 'ann', 'ann', 'zoë'][(count >> 1) % 4], 'a user');
    return { timeMs: 1_766_500_000_000 + 90 * count - 7_000 * (count % 3), user };
  }

  /** Applies the same proposal again, which must have no effect. */
  #repeat(data: Uint8Array): void {
    this.#apply(data);
    same('a repeated command', this.#last, null);
    same('revision', BigInt(this.#machine.revision), this.#model.revision);
  }

  #last: ReturnType<StateMachine['apply']> = null;

  #apply(data: Uint8Array): void {
    const entry = { index: this.#entries.length + 1, term: 1, data };
    this.#entries.push(entry);
    let slices = 0;
    const twins: MemoryStoreImage[] = [];
    this.#last = applyWhole(this.#machine, entry, () => {
      if (!this.#machine.isTorn) return;
      // The model has not applied the entry yet.
      this.#compareRange(this.#machine, this.#model, {
        ...EVERY_KEY,
        countOnly: ++slices % 2 === 0,
      });
      twins.push(this.#store.image());
    });
    this.#chains.push(this.#machine.chain);
    for (const image of twins) this.#resume(image, entry);
  }

  /** A member that restarts between two slices ends with the same response and checksum. */
  #resume(image: MemoryStoreImage, entry: CommittedEntry): void {
    const store = new MemoryTableStore();
    store.restore(image);
    const machine = this.#open(store);
    same('response after a restart', applyWhole(machine, entry)?.response, this.#last?.response);
    same('chain after a restart', machine.chain, this.#machine.chain);
  }

  flush(): void {
    this.#machine.flush();
  }

  writeLargeValues(): void {
    this.#machine.writeLargeValues();
  }

  /** Makes everything written so far durable. */
  sync(): void {
    this.#durable = this.#store.image();
  }

  compactSlice(): void {
    this.#machine.compactSlice();
  }

  /** Loses memory and everything after the last sync, then applies the log again. */
  crash(): void {
    this.#endSnapshot();
    this.#store.restore(this.#durable);
    this.#machine = this.#open(this.#store);
    this.#catchUp(this.#machine);
  }

  /** Opens, transfers or installs a snapshot, with commands in between. */
  snapshot(step: 'open' | 'chunk' | 'install'): void {
    if (this.#sending?.snapshot.isCanceled()) this.#endSnapshot();
    if (step === 'open' && this.#sending === null) {
      const target = new MemoryTableStore();
      const snapshot = this.#machine.openSnapshot();
      same('snapshot index', snapshot.index, this.#entries.length);
      this.#sending = {
        snapshot,
        target,
        receiver: new SnapshotReceiver(target),
        model: this.#model.clone(),
        chain: this.#machine.chain,
      };
    }
    if (this.#sending === null) return;
    if (step === 'chunk') this.#sendChunk(this.#sending);
    if (step === 'install') this.#install(this.#sending);
  }

  /** Compares the responses of both. */
  check(request: RangeRequest): void {
    this.#compareRange(this.#machine, this.#model, request);
    if (this.#machine.seal.readLeaseMs(request) === 0) return;
    const { seal } = this.#model;
    const { kvs } = this.#model.range(request);
    same('the phase of a read lease', seal.phase, SealPhase.SEALED);
    same(
      'keys beside a read lease',
      kvs.filter(({ key }) => !isUnder(seal, key)),
      [],
    );
  }

  /** Compares everything that can be read: every revision, event and lease. */
  checkAll(): void {
    this.#checkMachine(this.#machine, this.#model);
    const { keyCount } = this.#machine.status;
    same('number of keys', keyCount, Number(this.#machine.range(EVERY_KEY).count));
    const low = Math.max(this.#machine.compactRevision, 1);
    for (let revision = low; revision <= this.#machine.revision; revision++) {
      const { hash } = this.#machine.hashKv(revision);
      same(`hash of revision ${revision}`, hash, this.#hashes.get(revision) ?? hash);
      this.#hashes.set(revision, hash);
    }
  }

  /** Compacts until nothing is left to remove. */
  compactFully(): void {
    this.#endSnapshot();
    while (this.#machine.compactSlice());
    same('compaction', this.#machine.compactionPending, false);
    this.flush();
    same('obsolete versions', obsoleteRows(this.#store, this.#machine.compactRevision), []);
  }

  moveLargeValues(areSeparate: boolean): void {
    this.#machine.moveLargeValues(areSeparate);
  }

  /** Compares the table value with what refers to it. Everything must be flushed. */
  checkLargeValues(): void {
    const all = (table: TableName) => this.#store.scan(table, ALL_KEYS, 1_000_000);
    const records = all('history').flatMap(({ value }) => recordsOf(value));
    const places = records.filter(isKeyRecord).map((record) => String(historyKey(record)));
    same(
      'large versions',
      all('value').map(({ key }) => String(key)),
      places,
    );
  }

  #catchUp(machine: StateMachine): void {
    same('chain at load', machine.chain, this.#chains[machine.appliedIndex]);
    for (const entry of this.#entries.slice(machine.appliedIndex)) {
      applyWhole(machine, entry);
      same(`chain at ${entry.index}`, machine.chain, this.#chains[entry.index]);
    }
  }

  #sendChunk({ snapshot, receiver }: Sending): boolean {
    const chunk = snapshot.next();
    if (chunk === null) return false;
    receiver.write(chunk);
    return true;
  }

  #install(sending: Sending): void {
    while (this.#sendChunk(sending));
    const { snapshot, receiver, target, model, chain } = sending;
    same('snapshot index', receiver.finish().index, snapshot.index);
    target.stageInstall();
    const machine = this.#open(target);
    same('chain of the snapshot', machine.chain, chain);
    this.#checkMachine(machine, model);
    this.#endSnapshot();
    this.#catchUp(machine);
    this.#store = target;
    this.#machine = machine;
    this.#durable = target.image();
  }

  #endSnapshot(): void {
    this.#sending?.snapshot.close();
    this.#sending = null;
  }

  #checkMachine(machine: StateMachine, model: Model): void {
    sameSeal(machine, model);
    const all = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
    for (let revision = -1n; revision <= model.revision + 1n; revision++) {
      this.#compareRange(machine, model, create(RangeRequestSchema, { ...all, revision }));
    }
    const from = model.compactRevision > 0n ? model.compactRevision : 1n;
    same(
      `events from ${from}`,
      eventsFrom(machine, Number(from), true).flatMap(({ events }) =>
        events.map((event) => shown(EventSchema, event)),
      ),
      model.eventsFrom(from).map((event) => shown(EventSchema, event)),
    );
    for (let revision = 1; revision <= machine.revision + 1; revision++) {
      const isKnown = revision >= machine.compactRevision && revision <= machine.revision;
      const info = (isKnown && this.#infos.get(revision)) || null;
      same(`time and user of ${revision}`, machine.revisionInfo(revision), info);
    }
    const leases = machine.leases().map(({ id }) => id);
    same('leases', leases.sort(byNumber), [...model.leases.keys()].sort(byNumber));
    for (const id of leases) {
      const info = leaseInfo(machine, id, true);
      same(`keys of lease ${id}`, info?.keys.map(String), model.keysOfLease(id).map(String));
    }
  }

  #compareRange(machine: StateMachine, model: Model, request: RangeRequest): void {
    same(
      `range ${toJsonString(RangeRequestSchema, request)}`,
      outcome(() => shown(RangeResponseSchema, machine.range(request))),
      outcome(() => shown(RangeResponseSchema, model.range(request))),
    );
  }
}

function sameSeal(machine: StateMachine, { seal }: Model): void {
  const { prefixes, durationMs, phase } = machine.seal.record;
  const actual = [prefixes.map(mapKey), durationMs, phase].join();
  const expected = [seal.prefixes, seal.durationMs, seal.phase].join();
  if (actual !== expected) same('seal', actual, expected);
}

function isValid(request: Parameters<typeof validateTxn>[0]): boolean {
  try {
    validateTxn(request, 100);
    return true;
  } catch (error) {
    if (error instanceof EtcdError) return false;
    throw error;
  }
}

function outcome(read: () => string): string {
  try {
    return read();
  } catch (error) {
    if (error instanceof EtcdError) return error.message;
    throw error;
  }
}

function shown<D extends DescMessage>(schema: D, message: MessageShape<D>): string {
  return toJsonString(schema, message);
}

function byNumber(a: bigint, b: bigint): number {
  return a < b ? -1 : 1;
}

function same(what: string, actual: unknown, expected: unknown): void {
  try {
    expect(actual).toEqual(expected);
  } catch (error) {
    throw new Mismatch(`${what}: ${error instanceof Error ? error.message : String(error)}`);
  }
}
