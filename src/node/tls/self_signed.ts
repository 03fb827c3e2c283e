import { X509Certificate } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { namesHost } from './host_names.ts';
import type { KeyPair } from './tls_settings.ts';

const YEAR_MS = 365 * 24 * 3_600_000;

/** A certificate and its key. */
export interface Pem {
  readonly cert: string;
  readonly key: string;
}

export async function selfSigned(hosts: readonly string[], years: number): Promise<Pem> {
  const { selfSign } = await import('./x509.ts');
  return selfSign([...new Set(hosts)], new Date(Date.now() + years * YEAR_MS));
}

/**
 * The certificate of `--auto-tls`, in files with etcd's names. It is kept between starts, so that
 * clients can pin it, unless it has expired or lacks one of the hosts.
 */
export async function selfSignedPair(
  directory: string,
  hosts: readonly string[],
  years: number,
): Promise<KeyPair> {
  const pair = { certFile: join(directory, 'cert.pem'), keyFile: join(directory, 'key.pem') };
  if (isUsable(pair.certFile, hosts)) return pair;
  const { cert, key } = await selfSigned(hosts, years);
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  // After a crash in between, no certificate must stand beside the key of another one.
  rmSync(pair.certFile, { force: true });
  writeFileSync(pair.keyFile, key, { mode: 0o600, flush: true });
  writeFileSync(pair.certFile, cert, { flush: true });
  return pair;
}

function isUsable(certFile: string, hosts: readonly string[]): boolean {
  try {
    const certificate = new X509Certificate(readFileSync(certFile));
    const isValid = Date.parse(certificate.validTo) > Date.now();
    return isValid && hosts.every((host) => namesHost(certificate, host));
  } catch {
    return false;
  }
}
