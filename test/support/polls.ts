/** The options of a poll in real time. Vitest's own second is too short on a busy machine. */
export const POLL = { timeout: 20_000 };
