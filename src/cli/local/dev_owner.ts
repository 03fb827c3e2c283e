import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { parseEnv } from 'node:util';
import { projectConfiguration } from '../../node/common/wrangler_files.ts';
import { OWNER_PATH } from '../../shared/api/owner_route.ts';
import { announceDevServer } from '../dev_server.ts';
import { flagValue, ownConfiguration } from './wrangler.ts';

const SECRET = 'EDGETCD_OPERATOR_TOKEN';

/**
 * Opens the owner's route of `edgetcd dev` to the commands in the project's folder.
 * @returns further arguments of wrangler, and the listener for its messages; null if the Worker
 *   has no members, or is that of a checkout, whose commands are for `npm start`
 */
export function ownerOfDev(argv: readonly string[]) {
  const directory = process.cwd();
  const project = projectConfiguration(directory);
  if (project === ownConfiguration) return null;
  const given = flagValue(argv, '--config') ?? flagValue(argv, '-c');
  const configuration = resolve(given ?? project ?? ownConfiguration);
  if (!textOf(configuration).includes('EtcdMember')) return null;
  const own = ownSecret(argv, configuration);
  const token = own ?? randomBytes(32).toString('hex');
  const protocol = flagValue(argv, '--local-protocol') ?? 'http';
  const onMessage = (message: unknown): void => {
    const { event, ip, port } = Object(typeof message === 'string' && JSON.parse(message));
    if (event !== 'DEV_SERVER_READY') return;
    const host = ['0.0.0.0', '[::]'].includes(ip) ? '127.0.0.1' : ip;
    announceDevServer(directory, { url: `${protocol}://${host}:${port}${OWNER_PATH}`, token });
  };
  return { args: own === undefined ? ['--var', `${SECRET}:${token}`] : [], onMessage };
}

/** The secret that the user has given the local Worker, in wrangler's order. */
function ownSecret(argv: readonly string[], configuration: string): string | undefined {
  const flagged = new RegExp(`^(?:--var=)?${SECRET}:(.*)$`);
  const [typed] = argv.flatMap((arg) => flagged.exec(arg)?.[1] ?? []);
  if (typed !== undefined) return typed;
  const name = flagValue(argv, '--env') ?? flagValue(argv, '-e');
  const beside = (...files: string[]) =>
    files.map((file) => join(dirname(configuration), file)).filter((path) => existsSync(path));
  const [vars] = beside(`.dev.vars.${name}`, '.dev.vars');
  const files = vars ? [vars] : beside(`.env.${name}.local`, `.env.${name}`, '.env.local', '.env');
  const secrets = files.map((file) => (parseEnv(textOf(file)) as NodeJS.Dict<string>)[SECRET]);
  const plain = new RegExp(`^\\s*"?${SECRET}"?\\s*[=:]\\s*["']([^"']+)`, 'm');
  return secrets.find(Boolean) ?? plain.exec(textOf(configuration))?.[1];
}

/** Wrangler reports a file that is missing. */
function textOf(path: string): string {
  return existsSync(path) ? readFileSync(path, 'utf8') : '';
}
