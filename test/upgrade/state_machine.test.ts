import { expect, it } from 'vitest';
import { isMembershipChange } from '../../src/server/state/member_commands.ts';
import { StateMachine } from '../../src/server/state/state_machine.ts';
import { MemoryTableStore } from '../../src/server/state/store/memory_store.ts';
import { encodeCommand } from '../../src/shared/api/command.ts';
import { LEVEL_MARK } from '../../src/shared/api/protobuf/command_codec.ts';
import { ETCD_CLUSTER_VERSION } from '../../src/shared/config/etcd_version.ts';
import { seededPrng } from '../../src/shared/lib/prng.ts';
import { put } from '../support/state/single.ts';
import { RandomCommands, type Schema } from './random_commands.ts';
import { importPrevious, PREVIOUS_FEATURE_LEVEL } from './release.ts';

const LOGS = 250;
const COMMANDS = 200;

const PREVIOUS = `
export { encodeCommand } from './src/shared/api/command.ts';
export { zeroMessage } from './src/shared/api/json/decode.ts';
export { planOf } from './src/shared/api/protobuf/message_plan.ts';
export { MemoryTableStore } from './src/server/state/store/memory_store.ts';
export { StateMachine } from './src/server/state/state_machine.ts';`;

interface Previous extends Schema {
  readonly encodeCommand: typeof encodeCommand;
  readonly MemoryTableStore: typeof MemoryTableStore;
  readonly StateMachine: typeof StateMachine;
}

/** The first command of most clusters. */
const SET_LEVEL = {
  case: 'clusterVersionSet',
  value: {
    $typeName: 'edgetcd.ClusterVersionSet',
    version: ETCD_CLUSTER_VERSION,
    featureLevel: PREVIOUS_FEATURE_LEVEL,
    downgradeTarget: '',
    heldTarget: '',
    heldLevel: 0,
  },
} as const;

/** The rows of each table that has any. */
function rowsOf(store: MemoryTableStore): unknown {
  const sorted = [...store.image().live].filter(([, { rows }]) => rows.size > 0).sort();
  return sorted.map(([name, { rows }]) => [
    name,
    [...rows].map(([key, row]) => [key, Buffer.from(row).toString('hex')]).sort(),
  ]);
}

it('members of both releases get the same state from a log of the previous one', async () => {
  const previous = await importPrevious<Previous>(PREVIOUS);
  for (let seed = 1; seed <= LOGS; seed++) {
    const prng = seededPrng(seed);
    const commands = new RandomCommands(prng, previous);
    const [store, previousStore] = [new MemoryTableStore(), new previous.MemoryTableStore()];
    const machine = new StateMachine(store);
    const previousMachine = new previous.StateMachine(previousStore);
    for (let index = 1; index <= COMMANDS; index++) {
      const request = index === 1 && seed % 5 > 0 ? SET_LEVEL : commands.next(machine.revision);
      const username = prng.next() < 0.5 ? '' : 'root';
      const data = previous.encodeCommand({
        ...{ memberId: 'm1', epoch: 1n, sequence: BigInt(index), timeMs: BigInt(commands.nowMs) },
        ...{ username, authRevision: BigInt(machine.auth.revision), internal: username === '' },
        request,
      });
      const entry = { index, term: 1, data, confChange: isMembershipChange(request) };
      machine.apply(entry);
      previousMachine.apply(entry);
      const place = `log ${seed} differs from entry ${index} on: ${request.case}`;
      expect(machine.chain, place).toBe(previousMachine.chain);
    }
    machine.flush();
    previousMachine.flush();
    expect(rowsOf(store), `rows of log ${seed}`).toEqual(rowsOf(previousStore));
  }
});

it('members of both releases skip new commands that land behind a downgrade', async () => {
  const previous = await importPrevious<Previous>(PREVIOUS);
  const machines = [
    new StateMachine(new MemoryTableStore()),
    new previous.StateMachine(new previous.MemoryTableStore()),
  ];
  const nextLevel = BigInt(PREVIOUS_FEATURE_LEVEL + 1);
  const entries = [
    { request: SET_LEVEL },
    { request: { case: 'put', value: put('a') }, onlyInTerm: LEVEL_MARK + nextLevel },
  ] as const;
  entries.forEach((fields, at) => {
    const data = encodeCommand({ memberId: 'm1', epoch: 1n, sequence: BigInt(at + 1), ...fields });
    for (const machine of machines) machine.apply({ index: at + 1, term: 1, data });
  });
  expect(machines.map(({ revision }) => revision)).toEqual([1, 1]);
  expect(machines[0]?.chain).toBe(machines[1]?.chain);
});
