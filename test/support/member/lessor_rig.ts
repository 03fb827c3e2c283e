import { create } from '@bufbuild/protobuf';
import { Lessor } from '../../../src/server/member/lease/lessor.ts';
import { Scheduler, type SchedulerOptions } from '../../../src/server/member/scheduler.ts';
import type { StateMachine } from '../../../src/server/state/state_machine.ts';
import { encodeCommand } from '../../../src/shared/api/command.ts';
import {
  type Command,
  type LeaseExpire,
  LeaseExpireSchema,
} from '../../../src/shared/api/gen/command_pb.ts';
import {
  LeaseGrantRequestSchema,
  LeaseRevokeRequestSchema,
} from '../../../src/shared/api/gen/rpc_pb.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { FakeEnvironment } from './fake_environment.ts';
import { FakeNode } from './fake_node.ts';

const NOTHING = new Uint8Array();

/** A lessor on a state machine, with a clock that the test controls. */
export class Rig {
  term = 1;
  readonly environment: FakeEnvironment;
  readonly node: FakeNode;
  lessor: Lessor;
  schedule: Scheduler;
  readonly options: SchedulerOptions = {
    role: () => (this.lessor.leading ? 'leader' : 'follower'),
  };

  constructor(electionTimeoutMs = 1_000) {
    this.environment = new FakeEnvironment({ electionTimeoutMs });
    this.node = new FakeNode(this.environment);
    // The test itself applies the proposed expiries.
    this.node.writable = new Promise(() => {});
    this.lessor = new Lessor(this.environment, this.node.node);
    this.schedule = new Scheduler(this.environment, this.node, [this.lessor], this.options);
  }

  get machine(): StateMachine {
    return this.node.machine;
  }

  /** The expiries that were proposed so far. */
  get proposals(): { id: bigint; generation: number; term: number }[] {
    return this.node.proposed.map(({ request, onlyInTerm }) => {
      const { leaseId, generation } = request.value as LeaseExpire;
      return { id: leaseId, generation: Number(generation), term: onlyInTerm };
    });
  }

  get proposed(): bigint[] {
    return this.proposals.map(({ id }) => id);
  }

  promote(): void {
    this.lessor.promote(this.term);
  }

  get timerCount(): number {
    return this.environment.timers.length;
  }

  sleep(ms: number): void {
    this.schedule.quiescenceChanged(true);
    this.pass(ms);
  }

  wake(): void {
    this.schedule.quiescenceChanged(false);
  }

  /** The next instance of the member leads, after the entry that opens its term. */
  restart(): void {
    this.environment.timers = [];
    this.lessor = new Lessor(this.environment, this.node.node);
    this.schedule = new Scheduler(this.environment, this.node, [this.lessor], this.options);
    this.openTerm();
    this.promote();
  }

  openTerm(): void {
    this.term++;
    this.machine.apply({ index: this.machine.appliedIndex + 1, term: this.term, data: NOTHING });
  }

  /** Pauses the whole member; afterwards, all overdue timers fire at once. */
  pause(ms: number): void {
    this.environment.timeMs += ms;
    this.pass(0);
  }

  pass(ms: number): void {
    this.environment.advance(ms);
  }

  /** Applies a command. With `onlyInTerm`, it has an effect only in that term. */
  apply(request: Command['request'], onlyInTerm = 0): void {
    const index = this.machine.appliedIndex + 1;
    const fields = { memberId: 'm', epoch: 1n, sequence: BigInt(index), request };
    const data = encodeCommand({ ...fields, onlyInTerm: BigInt(onlyInTerm) });
    const result = this.machine.apply({ index, term: this.term, data });
    if (result) this.lessor.applied(result);
  }

  grant(ID: bigint, TTL: bigint): void {
    this.apply({ case: 'leaseGrant', value: create(LeaseGrantRequestSchema, { ID, TTL }) });
  }

  revoke(ID: bigint): void {
    const value = create(LeaseRevokeRequestSchema, { ID });
    this.apply({ case: 'leaseRevoke', value });
  }

  /** Applies a proposed expiry, by default the last one. */
  expire({ id, generation, term } = must(this.proposals.at(-1), 'nothing was proposed')): void {
    const value = create(LeaseExpireSchema, { leaseId: id, generation: BigInt(generation) });
    this.apply({ case: 'leaseExpire', value }, term);
  }

  get leases(): bigint[] {
    return this.machine.leases().map(({ id }) => id);
  }
}
