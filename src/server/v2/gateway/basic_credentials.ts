import { certificateTokenOf } from '../../../shared/api/auth/certificate_token.ts';
import { userPasswordOf } from '../../../shared/api/auth/password.ts';
import type { BasicCredentials } from '../../../shared/api/v2/v2_call.ts';

/** Reads the name and password of HTTP Basic, or else the token of a certificate. */
export function basicCredentials(headers: Headers): BasicCredentials {
  const header = headers.get('authorization');
  if (header === null || header === '') {
    const certificateToken = certificateTokenOf(headers);
    return certificateToken === null ? null : { certificateToken };
  }
  return userPasswordOf(header) ?? 'malformed';
}
