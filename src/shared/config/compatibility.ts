/** From this compatibility date on, a Worker can call the methods of an object. */
export const RPC_DATE = '2024-04-03';

/** From this date on, a Worker learns that a client has hung up. Before, it needs the flag. */
export const SIGNAL_DATE = '2026-11-17';
export const SIGNAL_FLAG = 'enable_request_signal';
