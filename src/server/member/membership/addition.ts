import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import type { MemberAdd } from '../../../shared/api/gen/command_pb.ts';
import { isLocation } from '../../../shared/api/placement/location.ts';
import { locationInUrl, nameInUrl } from '../../../shared/api/placement/peer_url.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import type { MemberEnvironment } from '../environment.ts';
import { addedMemberId, idToUint64 } from '../identity.ts';

/** The command that adds a member. A named cluster first prepares its object. @throws EtcdError */
export async function prepareAddition(
  { named, config, wallClockMs }: MemberEnvironment,
  urls: readonly string[],
  isLearner: boolean,
): Promise<MemberAdd> {
  for (const url of named === undefined ? [] : urls) {
    const name = nameInUrl(url);
    const location = locationInUrl(url);
    const place = location !== null && isLocation(location) ? location : null;
    try {
      await named?.addMember({ name, location: place });
    } catch (error) {
      throw new EtcdError(
        Code.unavailable,
        `edgetcd: ${name} cannot be added: ${messageOf(error)}`,
      );
    }
  }
  const memberId = idToUint64(await addedMemberId(urls, config.clusterToken, wallClockMs()));
  return { $typeName: 'edgetcd.MemberAdd', memberId, peerUrls: [...urls], isLearner };
}
