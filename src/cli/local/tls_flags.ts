import { resolve } from 'node:path';
import { intIn, oneOf } from '../../node/common/flag_values.ts';
import { type Address, nameOf } from '../../node/common/listen_url.ts';
import { readCipherSuites } from '../../node/tls/cipher_suites.ts';
import {
  DEFAULT_TLS,
  hasCertificate,
  type KeyPair,
  type MemberTls,
  type TlsSettings,
} from '../../node/tls/tls_settings.ts';
import { TLS_FLAGS } from '../../server/settings/flag_table.ts';
import { allFlags, type CommandLine } from '../../shared/lib/command.ts';
import { variableOf } from '../../shared/lib/flags.ts';

/** The Node process obeys these, so the member behind it does not get them. */
export const TLS_VARIABLES = allFlags({ flags: TLS_FLAGS }).map(({ flag }) => variableOf(flag));

/** Reads etcd's flags for TLS. Null if they name no certificate and no authority. */
export function readTls(line: CommandLine): MemberTls | null {
  const protocol = readProtocol(line);
  const [clients, peers] = [readClients(line, protocol), readPeers(line, protocol)];
  return (clients ?? peers) === null ? null : { clients, peers };
}

/** Adds the settings for the service of v3 discovery, if the flags have any. */
export function withDiscoveryTls(line: CommandLine, tls: MemberTls | null): MemberTls | null {
  const clientKeyPair = readKeyPair(line, 'discovery-cert', 'discovery-key');
  const trustedCaFile = line.optional('discovery-cacert', resolve);
  const verifiesServers = !line.isOn('discovery-insecure-skip-tls-verify');
  if (clientKeyPair === null && trustedCaFile === null && verifiesServers) return tls;
  if (!line.has('discovery-endpoints')) {
    line.notes.push('the TLS settings of discovery have no effect without --discovery-endpoints');
    return tls;
  }
  const discovery = { ...DEFAULT_TLS, clientKeyPair, trustedCaFile, verifiesServers };
  return { clients: null, peers: null, ...tls, discovery };
}

/** Checks the listeners of a flag against the settings of their side, as etcd does. */
export function checkListeners(
  line: CommandLine,
  flag: string,
  listeners: readonly Address[],
  settings?: TlsSettings | null,
): void {
  const prefix = flag === 'listen-peer-urls' ? 'peer-' : '';
  const [cert, key, auto] = ['cert-file', 'key-file', 'auto-tls'].map((end) => `--${prefix}${end}`);
  if (listeners.some(({ isTls }) => isTls) && !hasCertificate(settings)) {
    line.refuse(`an https URL in --${flag} needs ${cert} and ${key}, or ${auto}`);
  }
  for (const address of listeners.filter(({ isTls }) => isTls).map(nameOf)) {
    if (listeners.some((other) => !other.isTls && nameOf(other) === address)) {
      line.refuse(`--${flag} has both http and https at ${address}: give each a port of its own`);
    }
  }
  if (hasCertificate(settings) && listeners.some(({ isTls }) => !isTls)) {
    line.notes.push(`an http URL in --${flag} has no TLS, and checks no certificates`);
  }
}

export function readKeyPair(line: CommandLine, certFlag: string, keyFlag: string): KeyPair | null {
  const [certFile, keyFile] = [line.optional(certFlag, resolve), line.optional(keyFlag, resolve)];
  if (certFile !== null && keyFile !== null) return { certFile, keyFile };
  if (certFile !== keyFile) line.refuse(`TLS takes both --${certFlag} and --${keyFlag}`);
  return null;
}

function readClients(line: CommandLine, protocol: TlsSettings['protocol']): TlsSettings | null {
  const settings = readSide(line, '', protocol, {
    crlFile: line.optional('client-crl-file', resolve),
    allowedHosts: line.optional('client-cert-allowed-hostname', list) ?? [],
  });
  return settings && { ...settings, namesUsers: line.isOn('client-cert-auth') };
}

function readPeers(line: CommandLine, protocol: TlsSettings['protocol']): TlsSettings | null {
  const settings = readSide(line, 'peer-', protocol, {
    crlFile: line.optional('peer-crl-file', resolve),
    allowedNames: line.optional('peer-cert-allowed-cn', list) ?? [],
    allowedHosts: line.optional('peer-cert-allowed-hostname', list) ?? [],
  });
  if (settings === null) return null;
  const { allowedNames, allowedHosts, selfSignedYears, trustedCaFile } = settings;
  if (allowedNames.length > 0 && allowedHosts.length > 0) {
    line.refuse('--peer-cert-allowed-cn and --peer-cert-allowed-hostname exclude each other');
  }
  if (selfSignedYears !== null && trustedCaFile !== null) {
    line.refuse('--peer-trusted-ca-file would reject the certificates of --peer-auto-tls');
  }
  const skip = 'peer-skip-client-san-verification';
  const checksAddress = !line.isOn(skip) && !line.isOn(`experimental-${skip}`);
  return { ...settings, checksAddress };
}

function readSide(
  line: CommandLine,
  prefix: string,
  protocol: TlsSettings['protocol'],
  checks: Partial<Pick<TlsSettings, 'crlFile' | 'allowedNames' | 'allowedHosts'>>,
): TlsSettings | null {
  const keyPair = readKeyPair(line, `${prefix}cert-file`, `${prefix}key-file`);
  const isAuto = line.isOn(`${prefix}auto-tls`);
  if (isAuto && keyPair !== null) {
    line.notes.push(`--${prefix}auto-tls has no effect beside --${prefix}cert-file`);
  }
  const years = line.optional('self-signed-cert-validity', (text) => intIn(text, 1, 1_000)) ?? 1;
  const settings: TlsSettings = {
    ...DEFAULT_TLS,
    ...checks,
    keyPair,
    clientKeyPair: readKeyPair(line, `${prefix}client-cert-file`, `${prefix}client-key-file`),
    selfSignedYears: isAuto && keyPair === null ? years : null,
    trustedCaFile: readAuthorities(line, prefix),
    // As in etcd: the others have self-signed certificates too.
    verifiesServers: !isAuto || keyPair !== null,
    protocol,
  };
  const { trustedCaFile, clientKeyPair, crlFile, allowedNames, allowedHosts } = settings;
  const restricts = crlFile !== null || allowedNames.length + allowedHosts.length > 0;
  // etcd falls back on the authorities of the system, which sign certificates for any stranger.
  if (trustedCaFile === null && (restricts || line.isOn(`${prefix}client-cert-auth`))) {
    const what = restricts
      ? 'a list of allowed or revoked certificates'
      : `--${prefix}client-cert-auth`;
    line.refuse(`${what} needs --${prefix}trusted-ca-file`);
  }
  return (keyPair ?? clientKeyPair ?? trustedCaFile) !== null || isAuto ? settings : null;
}

/** Until 3.3 etcd also had --ca-file, which required a certificate in the same way. */
function readAuthorities(line: CommandLine, prefix: string): string | null {
  const [flag, oldFlag] = [`${prefix}trusted-ca-file`, `${prefix}ca-file`];
  const [file, oldFile] = [line.optional(flag, resolve), line.optional(oldFlag, resolve)];
  if (file !== null && oldFile !== null && file !== oldFile) {
    line.refuse(`--${oldFlag} is the old name of --${flag}: put all authorities in one file`);
  }
  return file ?? oldFile;
}

function readProtocol(line: CommandLine): TlsSettings['protocol'] {
  const minVersion = line.optional('tls-min-version', version) ?? 'TLSv1.2';
  const maxVersion = line.optional('tls-max-version', version) ?? 'TLSv1.3';
  const ciphers = line.optional('cipher-suites', readCipherSuites);
  if (minVersion > maxVersion) line.refuse('--tls-min-version is greater than --tls-max-version');
  if (minVersion === 'TLSv1.3' && ciphers !== null) {
    line.refuse('--cipher-suites cannot be configured when only TLS1.3 is enabled');
  }
  // A list without a suite of TLS 1.2 leaves its clients none.
  const isOnlyNewest = line.has('cipher-suites') && ciphers === null;
  return {
    minVersion: isOnlyNewest ? 'TLSv1.3' : minVersion,
    maxVersion,
    ...(ciphers && { ciphers }),
  };
}

function version(text: string): 'TLSv1.2' | 'TLSv1.3' {
  return oneOf(text, ['TLS1.2', 'TLS1.3']) === 'TLS1.2' ? 'TLSv1.2' : 'TLSv1.3';
}

function list(text: string): string[] {
  return text.split(',').map((item) => item.trim());
}
