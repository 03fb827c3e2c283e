/**
 * Workers KV on the paid plan, by https://developers.cloudflare.com/kv/platform/pricing: dollars
 * for a million calls. A deletion counts as a write, and an expiry is free.
 */
export const KV = { read: 0.5, write: 5 };

/** The millions of calls that the plan includes each month. */
export const KV_INCLUDED = { read: 10, write: 1 };
