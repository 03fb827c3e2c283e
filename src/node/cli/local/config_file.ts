import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { Wanted } from '../../../lib/command.ts';
import { nearest, variableOf } from '../../../lib/flags.ts';
import { messageOf, systemCode } from '../../common/start_error.ts';

/** The settings of an etcd configuration file (etcd.conf.yml), by variable. */
export interface ConfigFile {
  readonly variables: Readonly<Record<string, string>>;
  /** Remarks on unknown keys, which etcd also ignores. */
  readonly notes: readonly string[];
}

/** Keys that are grouped in maps, and the equivalent flags. */
const SECTIONS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'client-transport-security': {
    'cert-file': 'cert-file',
    'key-file': 'key-file',
    'client-cert-file': 'client-cert-file',
    'client-key-file': 'client-key-file',
    'client-cert-auth': 'client-cert-auth',
    'trusted-ca-file': 'trusted-ca-file',
    'auto-tls': 'auto-tls',
    'allowed-hostname': 'client-cert-allowed-hostname',
  },
  'peer-transport-security': {
    'cert-file': 'peer-cert-file',
    'key-file': 'peer-key-file',
    'client-cert-file': 'peer-client-cert-file',
    'client-key-file': 'peer-client-key-file',
    'client-cert-auth': 'peer-client-cert-auth',
    'trusted-ca-file': 'peer-trusted-ca-file',
    'auto-tls': 'peer-auto-tls',
    'allowed-cn': 'peer-cert-allowed-cn',
    'allowed-hostname': 'peer-cert-allowed-hostname',
    'skip-client-san-verification': 'peer-skip-client-san-verification',
  },
  'socket-options': { 'reuse-port': 'socket-reuse-port', 'reuse-address': 'socket-reuse-address' },
};

type Entries = Readonly<Record<string, unknown>>;

/**
 * Reads a file. Values become the text of the equivalent flag, with two exceptions in etcd's files:
 * a duration may be a number of nanoseconds, and a boolean may be `yes` or `no`.
 * @param settings the known flags and the kinds of their values
 * @throws Wanted
 */
export function readConfigFile(
  path: string,
  settings: ReadonlyMap<string, { readonly value?: string }>,
): ConfigFile {
  const variables: Record<string, string> = {};
  const notes: string[] = [];
  const take = (flag: string, key: string, value: unknown): void => {
    const setting = settings.get(flag);
    if (setting === undefined) {
      const near = nearest(key, [...settings.keys(), ...Object.keys(SECTIONS)]);
      notes.push(`unknown key "${key}"${near === null ? '' : `; did you mean "${near}"?`}`);
      return;
    }
    const text = textOf(key, value);
    if (text !== '') variables[variableOf(flag)] = asFlag(text, setting.value);
  };
  for (const [key, value] of Object.entries(entriesOf(parse(path)))) {
    const section = SECTIONS[key];
    if (section === undefined) take(key, key, value);
    else {
      const below = Object.entries(entriesOf(value));
      for (const [name, each] of below) take(section[name] ?? `${key}.${name}`, name, each);
    }
  }
  return { variables, notes };
}

function parse(path: string): unknown {
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch (error) {
    throw new Wanted(`a file that can be read (${systemCode(error) ?? messageOf(error)})`);
  }
  // Loaded on demand: few starts have a file, and the import takes longer than all other parsing.
  const yaml = createRequire(import.meta.url)('yaml') as typeof import('yaml');
  try {
    // Every scalar stays as written, including `007`.
    return yaml.parse(text, { schema: 'failsafe' });
  } catch (error) {
    const [reason = ''] = messageOf(error).split(':\n');
    throw new Wanted(`a YAML file (${reason})`);
  }
}

function entriesOf(value: unknown): Entries {
  if (isNull(value)) return {};
  if (typeof value === 'object' && !Array.isArray(value)) return value as Entries;
  throw new Wanted('a YAML file of "key: value" lines, as etcd.conf.yml is');
}

function isNull(value: unknown): value is null | undefined | string {
  return value === undefined || value === null || /^(~|null|)$/i.test(String(value));
}

/** A list becomes its items, separated by commas. */
function textOf(key: string, value: unknown): string {
  if (isNull(value)) return '';
  if (Array.isArray(value)) return value.map((item) => textOf(key, item)).join(',');
  if (typeof value === 'string') return value;
  throw new Wanted(`a YAML file in which "${key}" has a plain value`);
}

function asFlag(text: string, kind: string | undefined): string {
  if (kind === '<duration>' && /^\d+$/.test(text)) return `${text}ns`;
  if (kind !== undefined) return text;
  if (/^(y|yes|on)$/i.test(text)) return 'true';
  return /^(n|no|off)$/i.test(text) ? 'false' : text;
}
