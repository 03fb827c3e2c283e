import { limits } from '../../config.ts';
import { assert } from '../../lib/assert.ts';

/** Every limit of the proxy, with its reason. Units are the last word of a name. */
export const proxyLimits = {
  /** Connections of clients, each with one to a member: as many as a member accepts streams. */
  connectionsMax: 8_192,
  /** Bytes of all request bodies in flight: each is kept until a member has responded. */
  bodiesBytesMax: 256 * 1024 * 1024,
  /** The members of one cluster and their URLs: far more than any cluster has. */
  endpointsMax: 64,
  /** A list of members in JSON. */
  memberListBytesMax: 1_048_576,
  /** How often the proxy checks for members that may be tried again. */
  tickMs: 500,
  /** The timeout of a health probe. */
  probeTimeoutMs: 2_000,
  /** How often the proxy looks for the cluster while no member is available, as in etcd's proxy. */
  searchIntervalMs: 1_000,
  /** Members whose latency is below twice the lowest plus this are considered equally near. */
  nearMs: 10,
  /** How long requests in flight may take when the proxy stops. */
  stopTimeoutMs: 3_000,
} as const;

assert(
  proxyLimits.bodiesBytesMax >= limits.bodyBytesMax,
  'the largest body must be taken by itself',
);
