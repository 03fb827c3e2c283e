import type { SessionIdentity } from '../../client/transport/session_connection.ts';
import { isPassword } from '../../shared/api/auth/password.ts';
import { SESSION_VERSION } from '../../shared/api/session/methods.ts';
import { ClientFrameWriter, decodeClientFrame } from '../../shared/api/session/request.ts';
import { concatBytes } from '../../shared/lib/bytes.ts';

/**
 * No member stores a password, and a port cannot tell whether its member has hibernated. So each
 * frame that begins operations has the password again, as each HTTP request has.
 */
export function withPassword(frame: Uint8Array, identity: SessionIdentity): Uint8Array {
  if (!isPassword(identity.token)) return frame;
  const [first] = decodeClientFrame(frame).sections;
  if (first?.hello !== null || first.operations.every(({ method }) => method === 0)) return frame;
  const writer = new ClientFrameWriter();
  writer.hello({ version: SESSION_VERSION, takesPieces: true, ...identity });
  return concatBytes([writer.take(), frame]);
}
