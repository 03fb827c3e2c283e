import { LeaseIds } from '../../../src/server/member/lease/lease_ids.ts';
import { RunningMember } from '../../../src/server/member/running_member.ts';
import { Scheduler } from '../../../src/server/member/scheduler.ts';
import type { MemberConfig } from '../../../src/server/settings/member_config.ts';
import type { ApplyResult } from '../../../src/server/state/apply_result.ts';
import type { Command } from '../../../src/shared/api/gen/command_pb.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { Single } from '../state/single.ts';
import { FakeEnvironment } from './fake_environment.ts';
import { FakeNode } from './fake_node.ts';

/** The real parts of a member around a node without Raft. */
export class FakeMember extends RunningMember {
  declare readonly environment: FakeEnvironment;
  readonly fakeNode: FakeNode;

  constructor(config: Partial<MemberConfig> = {}, single = new Single()) {
    const environment = new FakeEnvironment(config);
    const fakeNode = new FakeNode(environment, single);
    super(environment, new LeaseIds(environment), fakeNode.node);
    this.fakeNode = fakeNode;
    fakeNode.onApplied = (result) => {
      this.lessor.applied(result);
      this.watching.applied(result);
      this.sealKeeper.applied(result);
    };
    new Scheduler(environment, fakeNode, [this.lessor, this.sealKeeper]);
  }

  /** The state, for changes that the parts do not notice. */
  get single(): Single {
    return this.fakeNode.single;
  }

  /** Applies a command of another member. */
  apply(request: Command['request']): ApplyResult {
    return this.fakeNode.commit(request);
  }

  /** Advances the clock and runs all timers that are due. */
  pass(ms: number): Promise<void> {
    return this.environment.pass(ms);
  }

  keys(): readonly string[] {
    return must([this.single.found('\0', '\0', { keysOnly: true })].flat(), 'no keys');
  }
}
