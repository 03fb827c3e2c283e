import { createHmac } from 'node:crypto';
import { certificateToken } from '../../../src/shared/api/auth/certificate_token.ts';

export const CERTIFICATE_KEY = 'the key of this process';

export function tokenOfName(name: string, key = CERTIFICATE_KEY): string {
  return certificateToken(name, createHmac('sha256', key).update(name).digest());
}
