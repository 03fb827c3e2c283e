import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import {
  CERTIFICATE,
  EC,
  ED,
  PUBLIC_TEXTS,
  pemOf,
  RSA,
} from '../../../test/support/public_keys.ts';
import { isPublicKeyPem, publicKeyForm } from './public_key.ts';

it.each(PUBLIC_TEXTS)('recognizes %s', (_, form, text) => {
  expect([publicKeyForm(text), isPublicKeyPem(text)]).toEqual([form, false]);
});

it('takes a public key as PEM with any line ends', () => {
  for (const pem of [RSA, EC, ED].map(({ publicKey }) => pemOf(publicKey))) {
    const texts = ['\n', '\r\n', ' ', ''].map((end) => pem.replaceAll('\n', end));
    expect(texts.filter((text) => !isPublicKeyPem(text))).toEqual([]);
  }
});

it('takes no random secret for a public key, although it begins like one', () => {
  const starts = [[], [0x04], [0x30, 0x1e], [0x30, 0x1e, 0x30], [0x30, 0x82], [0, 0, 0]];
  const mistaken = [];
  for (let i = 0; i < 3_000; i++) {
    const outputLength = [24, 32, 48, 64, 65, 97, 256][i % 7] as number;
    const bytes = createHash('shake256', { outputLength }).update(`${i}`).digest();
    bytes.set(starts[i % starts.length] ?? []);
    const printable = String.fromCharCode(...bytes.map((byte) => 33 + (byte % 94)));
    const encoded = (['hex', 'base64', 'base64url', 'utf8'] as const).map((as) =>
      bytes.toString(as),
    );
    mistaken.push(...[printable, ...encoded].filter((text) => publicKeyForm(text) !== null));
  }
  expect(mistaken).toEqual([]);
});

it('leaves private keys, symmetric keys and phrases to be secrets', () => {
  const privateTexts = [RSA, EC, ED].flatMap(({ privateKey }) => [
    `${privateKey.export({ type: 'pkcs8', format: 'pem' })}${CERTIFICATE}`,
    privateKey.export({ type: 'pkcs8', format: 'der' }).toString('base64'),
    JSON.stringify(privateKey.export({ format: 'jwk' })),
  ]);
  const secrets = [
    ...privateTexts,
    RSA.privateKey.export({ type: 'pkcs1', format: 'der' }).toString('hex'),
    EC.privateKey.export({ type: 'sec1', format: 'der' }).toString('base64'),
    '{"kty":"oct","k":"c2VjcmV0LXNlY3JldC1zZWNyZXQtc2VjcmV0LXNlY3JldA"}',
    'not a public key, and no certificate either',
    'ssh-is-how-we-log-in-to-all-of-our-servers',
    'meet.me.at.the.pub',
    'https://example.com/67437b4b9751532e259369fed24027f4',
    'https://app:67437b4b9751532e259369fed24027f4@db.example.com/main',
    '/run/secrets/67437b4b9751532e259369fed24027f4.json',
    '3f2b8c1e-7a4d-4e0b-9c55-0d6f1a2b3c4d',
    '',
  ];
  expect(secrets.filter((text) => publicKeyForm(text) !== null)).toEqual([]);
});
