import { type AlarmMember, AlarmType } from './gen/rpc_pb.ts';

/** Whether the alarm CORRUPT is active. While it is, the cluster rejects all changes. */
export function isCorrupt(machine: { alarms(): readonly AlarmMember[] }): boolean {
  return machine.alarms().some(({ alarm }) => alarm === AlarmType.CORRUPT);
}
