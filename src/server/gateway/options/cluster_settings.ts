import {
  type ClusterOptions,
  mergeOptions,
  parseClusterOptions,
} from '../../../shared/api/clusters/options.ts';
import { type EnvReader, SettingsError } from '../../../shared/lib/env_reader.ts';
import { messageOf } from '../../../shared/lib/error.ts';

/** The variables about named clusters: see docs/reference/configuration.md. */
export interface NamedClusterEnv {
  readonly EDGETCD_CLUSTERS?: string;
  readonly EDGETCD_CLUSTERS_URL?: string;
  /** Reaches that URL on this machine, where TLS protects the member's ports. */
  readonly CLUSTERS_HOST?: Pick<Fetcher, 'fetch'>;
  readonly EDGETCD_CLUSTER_KEY?: string;
  readonly EDGETCD_CLUSTER_TEMPLATE?: string;
  readonly EDGETCD_LOOPBACK_ONLY?: string;
  readonly ETCD_ROOT_PASSWORD?: string;
}

export interface NamedClusterSettings {
  /** on: clients need a credential of the deployment. open: they need none. */
  readonly access: 'off' | 'on' | 'open';
  /**
   * Whether users of the deployment's own cluster may open named ones. Not so where any visitor can
   * enable authentication and become its root.
   */
  readonly admitsUsers: boolean;
  /** The deployment of the federation that has the named clusters; null: this one. */
  readonly url: string | null;
  /** The key of the tokens for one cluster; null: there are none. */
  readonly key: string | null;
  readonly template: ClusterOptions;
}

/** RFC 7518 §3.2: the secret must be at least as long as the hash of HS256. */
const SECRET_BYTES_MIN = 32;

/** @param isOpen whether the deployment serves clients without authentication */
export function namedClusterSettings(
  read: EnvReader<keyof NamedClusterEnv>,
  isOpen: boolean,
): NamedClusterSettings {
  const access = read.choice('EDGETCD_CLUSTERS', ['off', 'on', 'open'], 'off');
  if (access === 'open' && !isOpen) {
    read.refuse('EDGETCD_CLUSTERS=open needs ALLOW_NONE_AUTHENTICATION=yes');
  }
  const url = read.text('EDGETCD_CLUSTERS_URL');
  if (url !== null && !/^https?:\/\/[^/?#]+$/.test(url)) {
    read.refuse(`EDGETCD_CLUSTERS_URL must be a URL without a path, not "${url}"`);
  }
  const key = read.text('EDGETCD_CLUSTER_KEY');
  if (key !== null && !key.includes('BEGIN PUBLIC KEY') && key.length < SECRET_BYTES_MIN) {
    // The message never includes the key.
    read.refuse(
      `EDGETCD_CLUSTER_KEY must be a public key as PEM, or a secret of at least ${SECRET_BYTES_MIN} ` +
        'characters, as `openssl rand -hex 32` makes one',
    );
  }
  const isLoopback = read.text('EDGETCD_LOOPBACK_ONLY') === 'yes';
  const admitsUsers = !isOpen || isLoopback || read.text('ETCD_ROOT_PASSWORD') !== null;
  const template = read.attempt(() => templateOf(read.text('EDGETCD_CLUSTER_TEMPLATE') ?? ''));
  return { access, admitsUsers, url, key, template: template ?? {} };
}

function templateOf(text: string): ClusterOptions {
  try {
    const template = parseClusterOptions(text);
    mergeOptions(template, {});
    return template;
  } catch (error) {
    throw new SettingsError(`EDGETCD_CLUSTER_TEMPLATE: ${messageOf(error)}`);
  }
}
