import { generateKeyPairSync } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { memberConfig } from '../../server/settings/member_config.ts';
import { readMemberCommandLine } from './member_options.ts';

const directory = mkdtempSync(join(tmpdir(), 'edgetcd-keys-'));
afterAll(() => rmSync(directory, { recursive: true }));

/** The tokens of a member whose private key is a file with this content, or a missing one. */
function tokensWith(content: string | Uint8Array | null, method = 'HS256') {
  const path = join(directory, content === null ? 'missing' : 'key');
  if (content !== null) writeFileSync(path, content);
  const argv = ['--auth-token', `jwt,sign-method=${method},priv-key=${path}`];
  const { variables } = readMemberCommandLine(argv, {});
  return memberConfig('edgetcd/default', variables).auth.tokens;
}

it('a member signs with the content of the file, not with its path', () => {
  const secret = 'a secret, of more than thirty-two bytes\n';
  expect(tokensWith(secret)).toMatchObject({ privateKey: secret });
});

it('a private key in an older form becomes PKCS #8', () => {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  expect(tokensWith(privateKey.export({ type: 'sec1', format: 'pem' }), 'ES256')).toMatchObject({
    privateKey: privateKey.export({ type: 'pkcs8', format: 'pem' }),
  });
});

it('a member does not start with a file that is missing, or is not text', () => {
  expect(() => tokensWith(null)).toThrow(/path of a file that the member cannot read/);
  expect(() => tokensWith(Uint8Array.of(0xff, 0xfe))).toThrow(/a file with a key as text/);
});
