import { create } from '@bufbuild/protobuf';
import { type AlarmMember, AlarmMemberSchema, AlarmType } from '../../api/gen/rpc_pb.ts';
import { idToUint64 } from '../identity.ts';
import type { RunningMember } from './running_member.ts';

/**
 * The active alarms, and CORRUPT for each member that is known to have lost its data. The latter is
 * not in the log and does not stop writes: that member's votes and acknowledgements do not count,
 * and the others have all acknowledged writes. It ends when the member is removed.
 */
export function alarmsOf({ machine, membership }: RunningMember): readonly AlarmMember[] {
  const raised = machine.alarms();
  const lost = membership.directory.losses.map(({ id }) =>
    create(AlarmMemberSchema, { memberID: idToUint64(id), alarm: AlarmType.CORRUPT }),
  );
  const isRaised = ({ memberID }: AlarmMember) =>
    raised.some((one) => one.alarm === AlarmType.CORRUPT && one.memberID === memberID);
  return lost.length === 0 ? raised : [...raised, ...lost.filter((one) => !isRaised(one))];
}
