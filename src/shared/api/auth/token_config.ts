import { decodeProtectedHeader } from 'jose';
import { parseDuration } from '../../lib/duration.ts';
import { SettingsError } from '../../lib/env_reader.ts';
import { signingSecretProblem } from './public_secrets.ts';

/** The kind of token that a client gets for its password. */
export type TokenConfig =
  /** Random tokens, which the cluster stores. */
  | {
      readonly kind: 'simple';
      readonly ttlMs: number;
      /** Why the signed tokens that the variable asks for are not used. */
      readonly problem?: string;
    }
  /** Signed tokens, which no member stores. */
  | {
      readonly kind: 'jwt';
      readonly ttlMs: number;
      readonly algorithm: string;
      /** PEM, or the secret itself for HS256 and similar; null if this member does not have it. */
      readonly publicKey: string | null;
      readonly privateKey: string | null;
    };

const ALGORITHMS = /^(RS|PS|ES|HS)(256|384|512)$|^EdDSA$/;
const JWT_TTL_MS = 300_000;

/**
 * Parses ETCD_AUTH_TOKEN: "simple", or "jwt,pub-key=…,priv-key=…,sign-method=RS256,ttl=5m". A
 * Worker has no files, so a key is PEM text, or $NAME for the variable or secret with the key.
 * @throws SettingsError
 */
export function tokenConfig(
  text: string | undefined,
  simpleTtlSeconds: number,
  variable: (name: string) => string | undefined,
): TokenConfig {
  const [kind = '', ...rest] = (text || 'simple').split(',');
  if (kind === 'simple') return { kind, ttlMs: simpleTtlSeconds * 1000 };
  if (kind !== 'jwt') throw wrong(`${kind} is neither simple nor jwt`);
  const options = optionsOf(rest);
  const algorithm = options.get('sign-method') ?? '';
  if (!ALGORITHMS.test(algorithm)) throw wrong('sign-method is not one of RS256, ES256, HS256, …');
  const key = (name: string) => keyOf(name, options.get(name), variable);
  const publicKey = key('pub-key');
  const privateKey = key('priv-key');
  if (publicKey === null && privateKey === null)
    throw wrong('neither pub-key nor priv-key is given');
  const ttlMs = ttlOf(options.get('ttl'));
  const secret = algorithm.startsWith('HS') ? (privateKey ?? publicKey) : null;
  const problem = secret === null ? null : signingSecretProblem(algorithm, secret);
  // The members keep running, so that passwords and the deployment's other credentials work.
  if (problem !== null) return { kind: 'simple', ttlMs, problem };
  return { kind, algorithm, publicKey, privateKey, ttlMs };
}

/** The `problem` of ETCD_AUTH_TOKEN among these variables, or null. */
export function signedTokenProblem(variables: object): string | null {
  const variable = (name: string) => {
    const value: unknown = Reflect.get(variables, name);
    return typeof value === 'string' ? value : undefined;
  };
  try {
    const config = tokenConfig(variable('ETCD_AUTH_TOKEN'), 0, variable);
    return (config.kind === 'simple' && config.problem) || null;
  } catch (error) {
    // No member starts with such a value, and each says why.
    if (error instanceof SettingsError) return null;
    throw error;
  }
}

/**
 * Tells the signer of a JWT why its public key verifies nothing. Null for other tokens: one with
 * HS256 may be that of an earlier login, whose client logs in again only after etcd's own error.
 */
export function problemFor(token: string, config: TokenConfig): string | null {
  if (config.kind !== 'simple' || config.problem === undefined) return null;
  try {
    return decodeProtectedHeader(token).alg?.startsWith('HS') ? null : config.problem;
  } catch {
    return null;
  }
}

const OPTIONS: ReadonlySet<string> = new Set(['pub-key', 'priv-key', 'sign-method', 'ttl']);

function optionsOf(pairs: readonly string[]): Map<string, string> {
  const options = new Map<string, string>();
  for (const pair of pairs) {
    const at = pair.indexOf('=');
    const name = pair.slice(0, at);
    if (!OPTIONS.has(name)) throw wrong(`unknown option ${at < 0 ? pair : name}`);
    options.set(name, pair.slice(at + 1));
  }
  return options;
}

function keyOf(
  option: string,
  text: string | undefined,
  variable: (name: string) => string | undefined,
): string | null {
  if (text === undefined || text === '') return null;
  if (isPath(text)) {
    const way = `${option}=$NAME takes the key from the variable or secret NAME`;
    throw wrong(`${option} is the path of a file that the member cannot read: ${way}`);
  }
  if (!text.startsWith('$')) return text;
  const key = variable(text.slice(1));
  if (!key) throw wrong(`${option}: there is no variable ${text.slice(1)}`);
  return key;
}

/** etcd takes paths here. A path must never serve as the secret itself: it is easy to guess. */
function isPath(text: string): boolean {
  if (text.startsWith('$') || text.includes('-----BEGIN')) return false;
  const isBase64 = /^[A-Za-z\d+][A-Za-z\d+/]*=*$/.test(text);
  return !isBase64 && /[/\\]|\.[a-z]{2,6}$/i.test(text);
}

function ttlOf(text: string | undefined): number {
  if (text === undefined) return JWT_TTL_MS;
  const ttlMs = parseDuration(text);
  if (ttlMs === null || ttlMs < 1000) throw wrong(`ttl is not a duration of a second or more`);
  return ttlMs;
}

/** The message never includes the value, which may contain a key. */
function wrong(reason: string): SettingsError {
  return new SettingsError(`ETCD_AUTH_TOKEN: ${reason}`);
}
