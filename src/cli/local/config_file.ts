import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { messageOf, systemCode } from '../../node/common/start_error.ts';
import { Wanted } from '../../shared/lib/command.ts';
import { nearest, variableOf } from '../../shared/lib/flags.ts';

/** The settings of an etcd configuration file (etcd.conf.yml), by variable. */
export interface ConfigFile {
  readonly variables: Readonly<Record<string, string>>;
  /** Remarks on unknown keys, which etcd also ignores. */
  readonly notes: readonly string[];
  /** Unknown keys that the member must not ignore. */
  readonly problems: readonly string[];
}

/** The maps of a file by their path, with their keys and the equivalent flags. */
const SECTIONS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'client-transport-security': {
    'cert-file': 'cert-file',
    'key-file': 'key-file',
    'client-cert-file': 'client-cert-file',
    'client-key-file': 'client-key-file',
    'client-cert-auth': 'client-cert-auth',
    'trusted-ca-file': 'trusted-ca-file',
    'ca-file': 'ca-file',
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
    'ca-file': 'peer-ca-file',
    'auto-tls': 'peer-auto-tls',
    'allowed-cn': 'peer-cert-allowed-cn',
    'allowed-hostname': 'peer-cert-allowed-hostname',
    'skip-client-san-verification': 'peer-skip-client-san-verification',
  },
  'socket-options': { 'reuse-port': 'socket-reuse-port', 'reuse-address': 'socket-reuse-address' },
  'discovery-config': { token: 'discovery-token' },
  'discovery-config.client': {
    endpoints: 'discovery-endpoints',
    'request-timeout': 'discovery-request-timeout',
    'dial-timeout': 'discovery-dial-timeout',
    'keepalive-time': 'discovery-keepalive-time',
    'keepalive-timeout': 'discovery-keepalive-timeout',
  },
  'discovery-config.client.secure': {
    cert: 'discovery-cert',
    key: 'discovery-key',
    cacert: 'discovery-cacert',
    'insecure-transport': 'discovery-insecure-transport',
    'insecure-skip-tls-verify': 'discovery-insecure-skip-tls-verify',
  },
  'discovery-config.client.auth': { username: 'discovery-user', password: 'discovery-password' },
};

/**
 * The keys that say which cluster a member belongs to. A member that ignored a misspelt one would
 * found a cluster of its own, and take writes.
 */
const BOOTSTRAP_KEY = /^(discovery|initial[-_]cluster)/;

/** The kinds of flags whose values are numbers. Those without an effect have the kind `<value>`. */
const NUMERIC = /^<(n|ms|seconds|duration|value)>$/;

/**
 * Reads a file. As in etcd, it is YAML 1.1 of which only the first document counts, keys have any
 * case, and the last of equal keys wins. Values become the text of the equivalent flag.
 * @param settings the known flags and the kinds of their values
 * @throws Wanted
 */
export function readConfigFile(
  path: string,
  settings: ReadonlyMap<string, { readonly value?: string }>,
): ConfigFile {
  const variables: Record<string, string> = {};
  const notes: string[] = [];
  const problems: string[] = [];
  const take = (flag: string, key: string, value: unknown): void => {
    const setting = settings.get(flag);
    if (setting === undefined) {
      const near = nearest(key, [...settings.keys(), ...Object.keys(SECTIONS)]);
      const remark = `unknown key "${key}"${near === null ? '' : `; did you mean "${near}"?`}`;
      const isVital = [flag, near ?? ''].some((name) => BOOTSTRAP_KEY.test(name));
      (isVital && !isUnset(value) ? problems : notes).push(remark);
      return;
    }
    const text = textOf(key, value);
    if (text === '') delete variables[variableOf(flag)];
    else variables[variableOf(flag)] = asFlag(text, setting.value);
  };
  const takeAll = (map: unknown, section: string | null): void => {
    for (const [key, value] of entriesOf(map)) {
      const full = section === null ? key : `${section}.${key}`;
      if (Object.hasOwn(SECTIONS, full)) takeAll(value, full);
      else take(SECTIONS[section ?? '']?.[key] ?? full, key, value);
    }
  };
  takeAll(parse(path), null);
  return { variables, notes, problems };
}

/** Programs that write the file from etcd's structure fill all keys, with zero values. */
function isUnset(value: unknown): boolean {
  return value === null || value === '' || value === '0';
}

function parse(path: string): unknown {
  let text: string;
  try {
    const bytes = readFileSync(path);
    const encoding = { fffe: 'utf-16le', feff: 'utf-16be' }[bytes.toString('hex', 0, 2)];
    text = new TextDecoder(encoding).decode(bytes);
  } catch (error) {
    throw new Wanted(`a file that can be read (${systemCode(error) ?? messageOf(error)})`);
  }
  // Loaded on demand: few starts have a file, and the import takes longer than all other parsing.
  const yaml = createRequire(import.meta.url)('js-yaml') as typeof import('js-yaml');
  // Every scalar but null stays as written, including `007`, whatever its tag says.
  const anyTag = { matchByTagPrefix: true };
  const schema = yaml.FAILSAFE_SCHEMA.withTags(
    yaml.nullCoreTag,
    yaml.mergeTag,
    ...[yaml.strTag, yaml.seqTag, yaml.mapTag].map((tag) => ({ ...tag, ...anyTag, tagName: '' })),
  );
  // With `json`, the last of equal keys wins.
  const load = (document: string) => yaml.loadAll(document, { schema, json: true })[0] ?? null;
  const first = firstDocument(text);
  try {
    try {
      return load(first);
    } catch {
      // etcd accepts a closing bracket that stands below its key. The library wants it indented.
      return load(first.replace(/^(?= *[\]}])/gm, ' '));
    }
  } catch (error) {
    if (!(error instanceof yaml.YAMLException)) throw error;
    const { reason, mark } = error;
    const place = mark ? ` at line ${mark.line + 1}, column ${mark.column + 1}` : '';
    throw new Wanted(`a YAML file (${reason}${place})`);
  }
}

/** etcd does not read the later documents, so their errors do not count. */
function firstDocument(text: string): string {
  const start = /^(?:(?:[ \t]*(?:#.*)?|%.*)\r?\n)*(?:---)?/.exec(text)?.[0].length ?? 0;
  const length = text.slice(start).search(/\n(?:---|\.\.\.)(?!\S)/);
  return length < 0 ? text : text.slice(0, start + length + 1);
}

function entriesOf(value: unknown): [key: string, value: unknown][] {
  if (value === null) return [];
  if (typeof value === 'object' && !Array.isArray(value)) {
    return Object.entries(value).map(([key, each]) => [key.toLowerCase(), each]);
  }
  throw new Wanted('a YAML file of "key: value" lines, as etcd.conf.yml is');
}

/** A list becomes its items, separated by commas. */
function textOf(key: string, value: unknown): string {
  if (value === null) return '';
  if (Array.isArray(value)) return value.map((item) => textOf(key, item)).join(',');
  if (typeof value === 'string') return value;
  throw new Wanted(`a YAML file in which "${key}" has a plain value`);
}

/** A duration may be a number of nanoseconds, and a boolean may be `yes` or `no`. */
function asFlag(text: string, kind: string | undefined): string {
  const integer = NUMERIC.test(kind ?? '') ? integerOf(text) : null;
  if (integer !== null) return kind === '<duration>' ? `${integer}ns` : `${integer}`;
  if (kind !== undefined) return text;
  if (/^(y|yes|on|true)$/i.test(text)) return 'true';
  return /^(n|no|off|false)$/i.test(text) ? 'false' : text;
}

/** A whole number in any of YAML's forms, such as 10_000, 0x10, 010 or 8.589934592e+09. */
function integerOf(text: string): bigint | null {
  const [, sign, digits = ''] = /^([-+]?)([\d.].*)$/.exec(text.replaceAll('_', '')) ?? [];
  const literal = digits.replace(/^0(?=[0-7]+$)/, '0o');
  const number = Number(literal);
  if (sign === undefined || !Number.isInteger(number)) return null;
  const integer = BigInt(/^(\d+|0[box].+)$/i.test(literal) ? literal : number);
  return sign === '-' ? -integer : integer;
}
