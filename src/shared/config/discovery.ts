/** Limits of the discovery service and of members that discover each other. Part of config.ts. */
export const discoveryLimits = {
  /** Founders of a cluster: seven are sensible, and more than this are a mistake or an abuse. */
  foundersMax: 31,
  /**
   * Live tokens of the discovery service, which any client may create: they must not fill the
   * store.
   */
  discoveryTokensMax: 1_000,
  /**
   * Registrations beyond the size of the cluster. Members that register concurrently may exceed it;
   * the surplus ones do not join.
   */
  discoverySpareEntries: 9,
  /** Requests that wait for founders at one member: 33 clusters of 31. */
  discoveryWaitsMax: 1_024,
  /** A founder's name and URLs. */
  discoveryValueBytesMax: 1_024,
  /** A token that expires before its founders have met is useless. */
  discoveryTtlMsMin: 60_000,
  /** The timeout of a request to a discovery service, as in etcd. */
  discoveryTimeoutMs: 5_000,
  /**
   * How long one request waits for other founders: proxies close idle connections after about a
   * minute.
   */
  discoveryWaitMs: 50_000,
  /** The delay before a failed request to a discovery service is retried. It doubles each time … */
  discoveryRetryMs: 2_000,
  /** … up to this: etcd's four minutes are long for a cluster that is about to start. */
  discoveryRetryMsMax: 32_000,
  dnsTimeoutMs: 5_000,
  /** A response that lists founders: 31 of them and their names. */
  bootstrapAnswerBytesMax: 256 * 1024,
} as const;

export const discoveryDefaults = {
  /** EDGETCD_DISCOVERY_TTL: a week, like the tokens of the public service. */
  discoveryTtlMs: 168 * 3_600_000,
  /** The members of a cluster when /new has no size, as in the public service. */
  discoverySize: 3,
  /** EDGETCD_DNS_OVER_HTTPS: a Worker has no other access to DNS, and this resolver is near it. */
  dnsOverHttpsUrl: 'https://cloudflare-dns.com/dns-query',
} as const;
