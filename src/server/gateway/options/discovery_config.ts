import { defaults, limits } from '../../../shared/config.ts';
import type { EnvReader } from '../../../shared/lib/env_reader.ts';

/** The variables of the discovery service. */
export interface DiscoveryEnv {
  readonly EDGETCD_DISCOVERY_SERVICE?: string;
  readonly EDGETCD_DISCOVERY_SECRET?: string;
  readonly EDGETCD_DISCOVERY_TTL?: string;
  readonly EDGETCD_DISCOVERY_URL?: string;
}

/** The settings of the discovery service. */
export interface DiscoverySettings {
  /** The public URL of the service; null means the URL of the request. */
  readonly publicUrl: string | null;
  /** The lifetime of a token. */
  readonly ttlSeconds: number;
  /**
   * The secret that clients need to create a token, or null. A client that has a token needs no
   * secret.
   */
  readonly secret: string | null;
}

/**
 * Returns null if the service is off. By default it is on only in open deployments: elsewhere it
 * would let unauthenticated clients write, if only tokens and for a limited time, so the operator
 * must enable it.
 */
export function discoverySettings(
  read: EnvReader<keyof DiscoveryEnv>,
  open: boolean,
): DiscoverySettings | null {
  const service = read.choice('EDGETCD_DISCOVERY_SERVICE', ['on', 'off'], open ? 'on' : 'off');
  const text = read.text('EDGETCD_DISCOVERY_URL');
  const publicUrl = text?.replace(/\/+$/, '') ?? null;
  if (
    publicUrl !== null &&
    !(/^https?:\/\/[^\s/?#]+$/.test(publicUrl) && URL.canParse(publicUrl))
  ) {
    read.refuse(`EDGETCD_DISCOVERY_URL is not like https://discovery.example: "${text}"`);
  }
  const ttlMs = read.durationMs(
    'EDGETCD_DISCOVERY_TTL',
    defaults.discoveryTtlMs,
    limits.discoveryTtlMsMin,
  );
  const ttlSeconds = Math.ceil(ttlMs / 1_000);
  if (ttlSeconds > limits.v2TtlSecondsMax) {
    read.refuse(`EDGETCD_DISCOVERY_TTL must be at most ${limits.v2TtlSecondsMax}s`);
  }
  const secret = read.text('EDGETCD_DISCOVERY_SECRET');
  return service === 'on' ? { publicUrl, ttlSeconds, secret } : null;
}
