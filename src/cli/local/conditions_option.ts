import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { messageOf, StartError } from '../../node/common/start_error.ts';
import { projectConfiguration } from '../../node/common/wrangler_files.ts';
import { conditionsModule } from '../../node/tools.ts';
import { DEFAULTS, readConditions } from '../conditions/conditions.ts';
import { mainModule } from '../init/wrangler_config.ts';
import { flagValue, ownConfiguration } from './wrangler.ts';

const FLAG = '--conditions';

/**
 * Replaces `--conditions [FILE]` with the arguments by which wrangler runs the Worker under
 * the conditions of that file. @throws StartError
 */
export function withConditions(argv: readonly string[]): readonly string[] {
  const value = flagValue(argv, FLAG);
  if (value === null) return argv;
  const file = value.startsWith('-') ? '' : value;
  const at = argv.findIndex((arg) => arg.startsWith(FLAG));
  const others = argv.toSpliced(at, argv[at] === FLAG && file !== '' ? 2 : 1);
  const conditions = file === '' ? DEFAULTS : parsed(file, readConditions);
  const given = flagValue(others, '--config') ?? flagValue(others, '-c');
  const own = given === null ? projectConfiguration(process.cwd()) : null;
  const configuration = given ?? own ?? ownConfiguration;
  const main = parsed(configuration, (text) => mainModule(configuration, text));
  if (main === null) throw new StartError(`${configuration} has no main, which ${FLAG} needs`);
  // The conditions say where clients are, so wrangler need not ask Cloudflare.
  process.env['CLOUDFLARE_CF_FETCH_ENABLED'] ??= 'false';
  const entry = writeEntry(resolve(dirname(configuration), main));
  const variable = `EDGETCD_CONDITIONS:${JSON.stringify(conditions)}`;
  // Otherwise wrangler would look for the configuration beside the entry.
  const place = own === null ? [] : ['--config', own];
  return [entry, ...place, '--var', variable, ...others];
}

/** Writes a module that exports what the Worker does, with other members and another gateway. */
function writeEntry(main: string): string {
  const [worker, library] = [main, conditionsModule].map((path) => JSON.stringify(path));
  const directory = resolve('.wrangler');
  const entry = join(directory, 'conditions.mjs');
  mkdirSync(directory, { recursive: true });
  writeFileSync(
    entry,
    `import * as worker from ${worker};
import { withConditions } from ${library};
const { default: gateway, EtcdMember } = withConditions(worker);
export * from ${worker};
export { EtcdMember, gateway as default };
`,
  );
  return entry;
}

function parsed<T>(file: string, parse: (text: string) => T): T {
  try {
    return parse(readFileSync(file, 'utf8'));
  } catch (error) {
    throw new StartError(`${file}: ${messageOf(error)}`);
  }
}
