/**
 * The runtime of a self-hosted member sets this header on every request to a port that is not for
 * all clients. The header only takes rights away, so a client gains nothing by sending it.
 */
export const PORT_HEADER = 'x-edgetcd-port';

/** `loopback` has all routes, but not for foreign web pages. */
export type RestrictedPort = 'peers' | 'metrics' | 'loopback';

/** The Node front sets this header: it resets the connection when its client has left. */
export const FRONT_HEADER = 'x-edgetcd-front';
