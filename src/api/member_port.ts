/**
 * The runtime of a self-hosted member sets this header on every request to a port that is not for
 * clients. The header only takes routes away, so a client gains nothing by sending it.
 */
export const PORT_HEADER = 'x-edgetcd-port';

export type RestrictedPort = 'peers' | 'metrics';
