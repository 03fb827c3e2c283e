import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Agent, setGlobalDispatcher } from 'undici';
import { selfSignedPair } from '../src/node/tls/self_signed.ts';

/**
 * Makes one certificate for all members of both systems, which is also their authority. Peers
 * verify each other. Clients present no certificate, because wrk cannot.
 * @returns the flags that both systems take
 */
export async function prepareTls(): Promise<string[]> {
  const directory = mkdtempSync(join(tmpdir(), 'edgetcd-bench-tls-'));
  process.on('exit', () => rmSync(directory, { recursive: true, force: true }));
  const { certFile, keyFile } = await selfSignedPair(directory, ['127.0.0.1'], 1);
  setGlobalDispatcher(new Agent({ connect: { ca: readFileSync(certFile) }, allowH2: false }));
  return [
    ...['--cert-file', certFile, '--key-file', keyFile],
    ...['--peer-cert-file', certFile, '--peer-key-file', keyFile],
    ...['--peer-client-cert-auth', '--peer-trusted-ca-file', certFile],
  ];
}
