import { nearest } from '../../shared/lib/flags.ts';
import { parseBoolean } from '../../shared/lib/values.ts';
import { NO_EFFECT, type VariableFindings } from './unsupported_vars.ts';

const INITIAL_CHECK = 'InitialCorruptCheck';

/** The gates that replace a variable of etcd 3.5. Each has the effect of that variable, or none. */
const VARIABLES: ReadonlyMap<string, string> = new Map([
  [INITIAL_CHECK, 'ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK'],
  ['CompactHashCheck', 'ETCD_EXPERIMENTAL_COMPACT_HASH_CHECK_ENABLED'],
  ['LeaseCheckpoint', 'ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT'],
  ['LeaseCheckpointPersist', 'ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT_PERSIST'],
  ['StopGRPCServiceOnDefrag', 'ETCD_EXPERIMENTAL_STOP_GRPC_SERVICE_ON_DEFRAG'],
  ['TxnModeWriteWithSharedBuffer', 'ETCD_EXPERIMENTAL_TXN_MODE_WRITE_WITH_SHARED_BUFFER'],
]);

/** The other gates of etcd 3.7, and why they have no effect. */
const IDLE_GATES: ReadonlyMap<string, string> = new Map([
  ['AllAlpha', `name ${INITIAL_CHECK}, the only gate with an effect`],
  ['AllBeta', `name ${INITIAL_CHECK}, the only gate with an effect`],
  ['FastLeaseKeepAlive', 'a renewal has one path'],
  ['PriorityRequest', 'requests have no priorities'],
  ['SetMemberLocalAddr', 'the runtime opens the sockets'],
]);

export interface FeatureGates extends VariableFindings {
  readonly initialCorruptCheck: boolean;
}

/** Reads ETCD_FEATURE_GATES. As in etcd, a gate has its last value, and an unknown one fails. */
export function readFeatureGates(text: string): FeatureGates {
  const gates = new Map<string, boolean>();
  const notes: string[] = [];
  const problems: string[] = [];
  for (const gate of text.split(',').filter(Boolean)) {
    const [, name, value = ''] = /^\s*(\w+)\s*=\s*(\w+)\s*$/.exec(gate) ?? [];
    const isOn = parseBoolean(value);
    if (name !== undefined && isOn !== null) gates.set(name, isOn);
    else
      problems.push(`ETCD_FEATURE_GATES must be a list like ${INITIAL_CHECK}=true, not "${text}"`);
  }
  for (const name of gates.keys()) {
    const variable = VARIABLES.get(name);
    const reason = variable ? NO_EFFECT[variable] : IDLE_GATES.get(name);
    if (reason !== undefined) notes.push(`the feature gate ${name} has no effect: ${reason}`);
    else if (variable === undefined) problems.push(unknownGate(name));
  }
  return { initialCorruptCheck: gates.get(INITIAL_CHECK) ?? false, notes, problems };
}

function unknownGate(name: string): string {
  const known = [...VARIABLES.keys(), ...IDLE_GATES.keys()];
  const near = nearest(name, known);
  const hint = near === null ? '' : `did you mean ${near}? `;
  return `ETCD_FEATURE_GATES has the unknown gate ${name}; ${hint}etcd 3.7 has ${known.join(', ')}`;
}
