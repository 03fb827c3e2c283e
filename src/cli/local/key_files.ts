import { createPrivateKey } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import type { CommandLine } from '../../shared/lib/command.ts';
import { messageOf } from '../../shared/lib/error.ts';

/** The variables that take the keys to the member, by the options of `--auth-token`. */
const VARIABLES: ReadonlyMap<string, string> = new Map([
  ['pub-key', 'EDGETCD_AUTH_PUBLIC_KEY'],
  ['priv-key', 'EDGETCD_AUTH_PRIVATE_KEY'],
]);

/** Reads the files that ETCD_AUTH_TOKEN names into variables, because a Worker has no files. */
export function withKeyFiles(
  line: CommandLine,
  variables: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> {
  const { ETCD_AUTH_TOKEN: setting } = variables;
  if (setting === undefined) return variables;
  const keys: Record<string, string> = {};
  const options = setting.split(',').map((option) => {
    const [, name = '', path = ''] = /^([^=]*)=(.*)$/.exec(option) ?? [];
    const variable = VARIABLES.get(name);
    if (variable === undefined || !existsSync(path)) return option;
    try {
      keys[variable] = readKey(path);
      return `${name}=$${variable}`;
    } catch (error) {
      line.refuse(`--auth-token: ${name} must be a file with a key as text: ${messageOf(error)}`);
      return option;
    }
  });
  return { ...variables, ...keys, ETCD_AUTH_TOKEN: options.join(',') };
}

/** As in etcd, a secret is the whole file, with its last line end. @throws Error */
function readKey(path: string): string {
  const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
  const text = decoder.decode(readFileSync(path));
  // etcd also takes these older forms, but WebCrypto imports only PKCS #8.
  if (!/BEGIN (RSA|EC) PRIVATE KEY/.test(text)) return text;
  return createPrivateKey(text).export({ type: 'pkcs8', format: 'pem' }).toString();
}
