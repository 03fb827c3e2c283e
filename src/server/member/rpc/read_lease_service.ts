import { EtcdError } from '../../../shared/api/errors/error.ts';
import { ReadLeases, type ReadLeasesResponse } from '../../../shared/api/gen/read_lease_pb.ts';
import { isEnabled } from '../../../shared/config/features.ts';
import { describeSeal } from '../../state/seal_commands.ts';
import { validateReadLeases } from '../../state/validate.ts';
import { awaitVersion } from '../maintenance/await_version.ts';
import { type Route, unary } from '../requests/service.ts';
import type { RunningMember } from '../running_member.ts';

/** Declares, removes and lists the prefixes that have read leases. */
export function readLeaseService(member: RunningMember): Route {
  return unary(ReadLeases.method.configure, async (value, context) => {
    validateReadLeases(value);
    if (value.declare.length + value.remove.length + value.durationMs === 0) {
      await member.consensus.linearizable(context);
      member.machine.authorizer.checkAdmin(member.caller(context));
      return { ...describeSeal(member.machine.seal.record), header: member.header() };
    }
    const { environment, node } = member;
    await awaitVersion(environment, node, (agreed) => isEnabled('readLeases', agreed.featureLevel));
    if (!member.machine.supports('readLeases')) throw EtcdError.of('readLeasesUnsupported');
    return member.commit<ReadLeasesResponse>({ case: 'readLeases', value }, context);
  });
}
