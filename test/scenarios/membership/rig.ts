import { create } from '@bufbuild/protobuf';
import { idFromUint64 } from '../../../src/server/member/identity.ts';
import type {
  NodeEnvironment,
  SnapshotSource,
} from '../../../src/server/member/node_environment.ts';
import { Node } from '../../../src/server/member/raft_node/node.ts';
import type { ProposalOutcome } from '../../../src/server/member/raft_node/proposals.ts';
import type { MemberId, Message } from '../../../src/server/raft/message.ts';
import type { MembershipChange } from '../../../src/server/state/member_commands.ts';
import type { MemberInfo } from '../../../src/server/state/member_table.ts';
import type { InitialAuth } from '../../../src/shared/api/clusters/definition.ts';
import {
  MemberAddSchema,
  MemberPromoteSchema,
  MemberRemoveSchema,
} from '../../../src/shared/api/gen/command_pb.ts';
import { PutRequestSchema } from '../../../src/shared/api/gen/rpc_pb.ts';
import { assert, must } from '../../../src/shared/lib/assert.ts';
import { utf8 } from '../../../src/shared/lib/bytes.ts';
import { seededPrng } from '../../../src/shared/lib/prng.ts';
import { InstanceDisk } from '../../sim/disk.ts';
import { DiskImage } from '../../sim/disk_image.ts';

const HEARTBEAT_MS = 100;
const ELECTION_MS = 1_000;
const TIMEOUT_MS = 20_000;

/** One instance of a member. The rig executes its requests only while it lives. */
interface Instance {
  readonly id: MemberId;
  readonly node: Node;
  alarmMs: number | null;
  alive: boolean;
}

interface Task {
  readonly owner: Instance | null;
  readonly run: () => void;
}

/** A client's request, repeated after a rejection or the crash of the member. */
class Question {
  answered = false;
  #asked: Instance | null = null;

  ask(instance: Instance, ask: (done: (outcome: ProposalOutcome) => void) => void): void {
    if (this.#asked?.alive) return;
    this.#asked = instance;
    ask(({ error, result }) => {
      this.#asked = null;
      this.answered = error === undefined && result.error === null;
    });
  }
}

/**
 * Members without a network or a clock. The rig executes their requests one after another, so a run
 * can be repeated with a crash at any step.
 */
export class Rig {
  nowMs = 0;
  /** The number of executed steps. */
  steps = 0;
  /** The members that crash before each step. */
  readonly crashes = new Map<number, MemberId>();
  /** Keys of acknowledged writes. */
  readonly acknowledged = new Set<string>();
  readonly #durable = new Map<MemberId, DiskImage>();
  readonly #running = new Map<MemberId, Instance>();
  readonly #founders: readonly MemberInfo[];
  readonly #auth: InitialAuth | null;
  #tasks: Task[] = [];

  /** @param auth the roles and users of the new cluster */
  constructor(founders: readonly number[], auth: InitialAuth | null = null) {
    this.#auth = auth;
    this.#founders = founders.map((n) => ({
      id: BigInt(n),
      name: `m${n}`,
      clientUrls: [],
      peerUrls: [`do://m${n}`],
      isLearner: false,
    }));
    for (const n of founders) this.start(idOf(n));
  }

  /** Starts a new instance from the durable state. */
  start(id: MemberId): void {
    const durable = this.#durable.get(id) ?? new DiskImage();
    this.#durable.set(id, durable);
    const founds = this.#founders.some((member) => idFromUint64(member.id) === id);
    const own: { instance: Instance | null } = { instance: null };
    const later = (run: () => void) => this.#tasks.push({ owner: own.instance, run });
    const disk = new InstanceDisk(durable.clone(), {
      beforeCall: () => {},
      beforeBatch: () => {},
      sync: (changes, done) =>
        later(() => {
          for (const change of changes) durable.apply(change);
          done(null);
        }),
      reset: () => {},
    });
    const host: NodeEnvironment = {
      disk,
      links: {
        send: (to, messages) => later(() => this.#deliver(id, to, messages)),
        sendSnapshot: (to, source) => later(() => this.#move(id, to, source)),
      },
      nowMs: () => this.nowMs,
      wallClockMs: () => 1_700_000_000_000 + this.nowMs,
      setAlarm: (atMs) => {
        if (own.instance !== null) own.instance.alarmMs = atMs;
      },
      soon: (callback) => later(callback),
      nextSlice: (callback) => later(callback),
      defer: (callback) => later(callback),
      log: () => {},
      fatal: (error) => {
        throw error;
      },
    };
    const node = new Node(
      {
        memberId: id,
        initialMembers: founds ? this.#founders : [],
        initialAuth: this.#auth,
        heartbeatIntervalMs: HEARTBEAT_MS,
        electionTimeoutMs: ELECTION_MS,
        quiesceAfterMs: 0,
        snapshotCount: 8,
        snapshotCatchUpEntries: 4,
        prng: seededPrng(Number(`0x${id}`)),
      },
      host,
    );
    const instance: Instance = { id, node, alarmMs: null, alive: true };
    own.instance = instance;
    this.#running.set(id, instance);
    node.start();
  }

  node(n: number): Node {
    return this.#instance(n).node;
  }

  /** Kill -9, and a start from the durable state. */
  crash(id: MemberId): void {
    const instance = this.#running.get(id);
    if (instance === undefined) return;
    instance.alive = false;
    this.start(id);
  }

  get leader(): number | null {
    for (const [id, { node }] of this.#running) {
      const { role, term } = node.soft;
      const isNewest = [...this.#running.values()].every((other) => other.node.soft.term <= term);
      if (role === 'leader' && isNewest) return Number(`0x${id}`);
    }
    return null;
  }

  /** Executes steps until the condition is true. */
  until(what: string, isSo: () => boolean): void {
    const endMs = this.nowMs + TIMEOUT_MS;
    while (!isSo()) {
      assert(this.nowMs < endMs, `${what} within ${TIMEOUT_MS} ms`);
      this.#step();
    }
  }

  /**
   * Repeats the request at the leader until the leader has made the change, or any member shows
   * that it was made.
   */
  change(request: MembershipChange, isMade: (members: readonly MemberInfo[]) => boolean): void {
    const question = new Question();
    this.until(`${request.case} of ${request.value.memberId}`, () => {
      const { leader } = this;
      if (question.answered || leader === null) return question.answered;
      if (isMade(this.node(leader).machine.membership.all)) return true;
      const instance = this.#instance(leader);
      question.ask(instance, (done) =>
        instance.node.proposeConfChange(request, 3 * ELECTION_MS, done),
      );
      return false;
    });
  }

  /** Writes a key at the member, and repeats that until it is acknowledged. */
  put(key: string, at: () => number | null): void {
    const value = create(PutRequestSchema, { key: utf8(key), value: utf8(key) });
    const question = new Question();
    this.until(`the write of ${key}`, () => {
      const n = at();
      if (question.answered || n === null) return question.answered;
      const instance = this.#instance(n);
      question.ask(instance, (done) =>
        instance.node.propose({ case: 'put', value }, 3 * ELECTION_MS, done),
      );
      return false;
    });
    this.acknowledged.add(key);
  }

  #instance(n: number): Instance {
    return must(this.#running.get(idOf(n)), `member ${n} runs`);
  }

  #step(): void {
    const crashing = this.crashes.get(this.steps);
    this.steps++;
    if (crashing !== undefined) this.crash(crashing);
    const task = this.#tasks.shift();
    if (task === undefined) return this.#passTime();
    if (task.owner === null || task.owner.alive) task.run();
  }

  #passTime(): void {
    let next: Instance | null = null;
    for (const instance of this.#running.values()) {
      if (instance.alarmMs === null) continue;
      if (next === null || instance.alarmMs < (next.alarmMs ?? 0)) next = instance;
    }
    const { alarmMs } = must(next, 'somebody waits for something');
    this.nowMs = Math.max(this.nowMs, alarmMs ?? 0);
    for (const instance of this.#running.values()) {
      if (instance.alarmMs === null || instance.alarmMs > this.nowMs) continue;
      instance.alarmMs = null;
      this.#tasks.push({ owner: instance, run: () => instance.node.tick() });
    }
  }

  #deliver(from: MemberId, to: MemberId, messages: readonly Message[]): void {
    const sender = this.#running.get(from);
    const receiver = this.#running.get(to);
    if (sender === undefined) return;
    if (receiver === undefined || this.#isShut(receiver, from)) {
      sender.node.unreachable(
        to,
        messages.some(({ type }) => type === 'propose'),
      );
      return;
    }
    receiver.node.receive(messages, (replies) => {
      if (replies.length === 0) return;
      const run = () => sender.node.receiveReplies(replies);
      this.#tasks.push({ owner: sender, run });
    });
  }

  /** Members reject a removed member, except a leader that is handing over. */
  #isShut({ node }: Instance, from: MemberId): boolean {
    return node.machine.membership.isRemoved(BigInt(`0x${from}`)) && node.soft.leader !== from;
  }

  #move(from: MemberId, to: MemberId, source: SnapshotSource): void {
    const sender = this.#running.get(from);
    const receiver = this.#running.get(to);
    let ok = receiver !== undefined;
    for (let sequence = 0; ok; sequence++) {
      const chunk = source.next();
      if (chunk === null) break;
      ok = receiver?.node.receiveChunk(source.transferId, sequence, chunk) ?? false;
    }
    source.close();
    sender?.node.snapshotStatus(to, source, ok);
  }
}

export function idOf(n: number): MemberId {
  return idFromUint64(BigInt(n));
}

export const changes = {
  add: (n: number, isLearner: boolean): MembershipChange => {
    const fields = { memberId: BigInt(n), peerUrls: [`do://m${n}`], isLearner };
    return { case: 'memberAdd', value: create(MemberAddSchema, fields) };
  },
  promote: (n: number): MembershipChange => {
    return { case: 'memberPromote', value: create(MemberPromoteSchema, { memberId: BigInt(n) }) };
  },
  remove: (n: number): MembershipChange => {
    return { case: 'memberRemove', value: create(MemberRemoveSchema, { memberId: BigInt(n) }) };
  },
};
