/**
 * Calls through a service binding that have the same value are of one Worker request, and so share
 * its six connections. The platform does not tell the bound Worker that.
 */
export const INVOCATION_HEADER = 'x-etcd-invocation';
