import { readFileSync } from 'node:fs';
import { create } from '@bufbuild/protobuf';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { MemberConfig } from '../../src/server/settings/member_config.ts';
import type { CommandRequest } from '../../src/shared/api/command.ts';
import { AuthLoginSchema, V2ChangeSchema, V2Method } from '../../src/shared/api/gen/command_pb.ts';
import {
  AuthEnableRequestSchema,
  AuthRoleAddRequestSchema,
  AuthUserAddRequestSchema,
  AuthUserGrantRoleRequestSchema,
  LeaseGrantRequestSchema,
  PutRequestSchema,
} from '../../src/shared/api/gen/rpc_pb.ts';
import { type TaskName, taskRules } from '../../src/shared/config/tasks.ts';
import { limits } from '../../src/shared/config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { BinaryReader } from '../../src/shared/lib/binary.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { CalmCluster } from './calm_cluster.ts';
import type { Instance } from './instance.ts';

/** Sleep is invisible: each task does its work without a request, whatever happens meanwhile. */

const DUE_MS = 20_000;
const ELECTION_MS = 6_000;
const usual = { ...limits };
beforeAll(() => void Object.assign(limits, { sharedWakeMs: 10_000, sweepMs: 10_000 }));
afterAll(() => void Object.assign(limits, usual));

/** Work that is due after `DUE_MS`. No other task has any, whose wake would hide a missing one. */
interface Work {
  readonly config?: Partial<MemberConfig>;
  /** Settings under which the work would be due much sooner, and much later or never. */
  readonly formerConfigs?: readonly Partial<MemberConfig>[];
  readonly commands: readonly ((leader: Instance) => CommandRequest)[];
  isDone(member: Instance): boolean;
}

const put = (ttlMs = 0n): CommandRequest => ({
  case: 'put',
  value: create(PutRequestSchema, { key: utf8('a'), ttlMs }),
});

const WORK = {
  leaseExpiry: {
    commands: [
      () => ({
        case: 'leaseGrant',
        value: create(LeaseGrantRequestSchema, { ID: 1n, TTL: BigInt(DUE_MS / 1_000) }),
      }),
    ],
    isDone: ({ node }) => node.machine.leaseCount === 0,
  },
  v2Expiry: {
    commands: [
      (leader) => {
        const expirationMs = BigInt(leader.wallClockMs() + DUE_MS);
        return {
          case: 'v2Change',
          value: create(V2ChangeSchema, { method: V2Method.PUT, path: '/1/a', expirationMs }),
        };
      },
    ],
    isDone: ({ node }) => node.machine.v2.nextExpirationMs === null,
  },
  keySweep: {
    commands: [() => put(BigInt(DUE_MS))],
    isDone: ({ node }) => node.machine.deadlines.count === 0,
  },
  compaction: {
    config: { autoCompaction: { mode: 'periodic', retentionMs: DUE_MS } },
    formerConfigs: [
      { autoCompaction: { mode: 'periodic', retentionMs: DUE_MS / 4 } },
      { autoCompaction: { mode: 'periodic', retentionMs: 100 * DUE_MS } },
      { autoCompaction: { mode: 'revision', retention: 1_000 } },
      { autoCompaction: null },
    ],
    commands: [() => put()],
    isDone: ({ node }) => node.machine.compactRevision === node.machine.revision,
  },
  keyComparison: {
    config: { corruptCheckMs: DUE_MS },
    formerConfigs: [DUE_MS / 2, 100 * DUE_MS, 0].map((corruptCheckMs) => ({ corruptCheckMs })),
    commands: [() => put()],
    isDone({ disk, node }) {
      const row = new BinaryReader(disk.loadValue('keyComparison') ?? new Uint8Array(2));
      const [, revision] = [row.varint(), row.varint()];
      return revision === node.machine.revision;
    },
  },
  tokenExpiry: {
    commands: [
      () => ({ case: 'authRoleAdd', value: create(AuthRoleAddRequestSchema, { name: 'root' }) }),
      () => ({ case: 'authUserAdd', value: create(AuthUserAddRequestSchema, { name: 'root' }) }),
      () => ({
        case: 'authUserGrantRole',
        value: create(AuthUserGrantRoleRequestSchema, { user: 'root', role: 'root' }),
      }),
      () => ({ case: 'authEnable', value: create(AuthEnableRequestSchema) }),
      ({ node }) => {
        const passwordRevision = BigInt(node.machine.auth.user('root')?.passwordRevision ?? 0);
        const token = { tokenDigest: new Uint8Array(32), ttlMs: BigInt(DUE_MS) };
        return {
          case: 'authLogin',
          value: create(AuthLoginSchema, { name: 'root', passwordRevision, ...token }),
        };
      },
    ],
    isDone: ({ node }) => node.machine.tokens.isEmpty,
  },
} satisfies { [name in TaskName]?: Work };

/** The tasks that need clients, replicas or more of the platform: a file, and its check. */
const ELSEWHERE = {
  backup: ['app_model/upkeep.ts', 'has no backup'],
  urgentBackup: ['integration/lost_worker.test.ts', 'a backup follows'],
  featureDelay: ['integration/feature_delay.test.ts', 'idle clusters raise their level'],
  heldLeases: ['integration/presence.test.ts', 'goes within its TTL after a silent loss'],
  longEntry: ['integration/size.test.ts', 'ends after a reset without a request'],
  move: ['integration/sleep.test.ts', 'a move ends without a request'],
  push: ['mutants/hunts.ts', 'last-push-lost'],
  quorumCheck: ['sim/sleep.test.ts', 'notices a cut'],
  sealOpening: ['mutants/hunts.ts', 'sleeps-while-closing'],
  watchedExpiry: ['integration/deadlines.test.ts', 'is deleted for its watchers on time'],
} satisfies { [name in TaskName]?: [string, string] };

it('checks every task that wakes a cluster', () => {
  const waking = Object.entries(taskRules()).filter(([, { slackMs }]) => slackMs < Infinity);
  expect(Object.keys({ ...WORK, ...ELSEWHERE }).sort()).toEqual(
    waking.map(([name]) => name).sort(),
  );
  for (const [file, check] of Object.values(ELSEWHERE)) {
    expect(readFileSync(new URL(`../${file}`, import.meta.url), 'utf8')).toContain(check);
  }
});

/** A cluster that has the work before it. */
async function withWork({ commands, isDone }: Work, config: Work['config'], sleeps: boolean) {
  const plan = {
    electionTimeoutMs: 1_000,
    heartbeatIntervalMs: 200,
    quiesceAfterMs: sleeps ? 500 : 0,
  };
  const calm = new CalmCluster(3, plan, { autoCompaction: null, corruptCheckMs: 0, ...config });
  const { cluster, world } = calm;
  const isDoneAnywhere = () => cluster.members.some(({ current }) => current && isDone(current));
  await calm.run(ELECTION_MS);
  const leader = must(cluster.leaders[0], 'a leader');
  leader.track(new Promise(() => {}));
  for (const command of commands) {
    leader.step('proposes', null, () => leader.node.propose(command(leader), DUE_MS, () => {}));
    await calm.run(2_000);
  }
  expect([isDoneAnywhere(), leader.node.isQuiescent]).toEqual([false, sleeps]);
  const isDoneWithin = async (ms: number) => {
    await world.run(world.nowUs + 1_000 * ms, isDoneAnywhere);
    return isDoneAnywhere();
  };
  return { calm, cluster, leader, isDoneWithin };
}

describe.each(Object.entries<Work>(WORK))('%s', (name, work) => {
  // A new leader starts a TTL again, and etcd compacts only once in each retention.
  const boundMs = () => 2 * (DUE_MS + taskRules()[name as TaskName].slackMs) + ELECTION_MS;

  it.each(['stays awake', 'is evicted', 'loses its leader'] as const)(
    `${name} is done if the cluster %s`,
    async (fate) => {
      const sleeps = fate !== 'stays awake';
      const { cluster, leader, isDoneWithin } = await withWork(work, work.config, sleeps);
      if (fate === 'loses its leader') cluster.find(leader.id)?.retire();
      if (sleeps) for (const member of cluster.members) member.crash();
      expect(await isDoneWithin(boundMs())).toBe(true);
    },
  );

  describe.each(['asleep', 'awake'])('%s', (state) => {
    it.each(work.formerConfigs ?? [{}])(
      `${name} is done on time if the cluster is restarted with other settings than %j`,
      async (former) => {
        const { calm, cluster, isDoneWithin } = await withWork(work, former, state === 'asleep');
        for (const member of cluster.members) {
          member.crash();
          Object.assign(member.config, { txnOpsMax: 7, ...work.config });
        }
        for (const member of cluster.members) member.start();
        await calm.run(DUE_MS / 2);
        expect(await isDoneWithin(0)).toBe(false);
        expect(await isDoneWithin(boundMs())).toBe(true);
      },
    );
  });
});
