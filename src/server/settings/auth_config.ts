import { secretProblem } from '../../shared/api/auth/public_secrets.ts';
import { type TokenConfig, tokenConfig } from '../../shared/api/auth/token_config.ts';
import { defaults, limits } from '../../shared/config.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import type { EnvReader } from '../../shared/lib/env_reader.ts';

/** The variables that control the clients' access. */
export interface AuthEnv {
  readonly ETCD_AUTH_TOKEN?: string;
  readonly ETCD_AUTH_TOKEN_TTL?: string;
  /** A secret. */
  readonly ETCD_ROOT_PASSWORD?: string;
  readonly ALLOW_NONE_AUTHENTICATION?: string;
  /** A secret. */
  readonly EDGETCD_CERTIFICATE_KEY?: string;
}

export interface AuthConfig {
  readonly tokens: TokenConfig;
  /** The initial password of root; null: authentication starts disabled. */
  readonly rootPassword: string | null;
  /** Whether the member serves clients while authentication is disabled. */
  readonly open: boolean;
  /**
   * Verifies the names of client certificates (api/auth/certificate_token.ts); null: none counts.
   */
  readonly certificateKey: string | null;
}

/**
 * @param variables all variables: ETCD_AUTH_TOKEN may refer to a key in any of them
 * @throws SettingsError
 */
export function authConfig(
  read: EnvReader<keyof AuthEnv>,
  variables: { readonly [name: string]: unknown },
  isNamed = false,
): AuthConfig {
  const ttlSeconds = read.number('ETCD_AUTH_TOKEN_TTL', defaults.authTokenTtlSeconds, 1);
  return {
    tokens: tokenConfig(read.text('ETCD_AUTH_TOKEN') ?? '', ttlSeconds, (name) => {
      const value = variables[name];
      return typeof value === 'string' ? value : undefined;
    }),
    rootPassword: rootPassword(read),
    open: read.text('ALLOW_NONE_AUTHENTICATION') === 'yes',
    // A named cluster has users of its own, which the deployment's certificates do not name.
    certificateKey: isNamed ? null : certificateKey(read),
  };
}

function certificateKey(read: EnvReader<keyof AuthEnv>): string | null {
  const key = read.text('EDGETCD_CERTIFICATE_KEY');
  return secretProblem('EDGETCD_CERTIFICATE_KEY', key) === null ? key : null;
}

function rootPassword(read: EnvReader<keyof AuthEnv>): string | null {
  const password = read.text('ETCD_ROOT_PASSWORD');
  // Without it an open cluster would stay open, so the member does not start.
  const problem = secretProblem('ETCD_ROOT_PASSWORD', password);
  if (problem !== null) read.refuse(problem);
  else if (password !== null && utf8(password).length > limits.authPasswordBytesMax) {
    read.refuse(`ETCD_ROOT_PASSWORD must have at most ${limits.authPasswordBytesMax} bytes`);
  }
  return password;
}
