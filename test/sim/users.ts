/** The users in runs with authentication. */
export const USERS = ['alice', 'bob', 'carol'] as const;

/** A user of the profile `edge` that keeps its permissions until the faults have ended. */
export const GUEST = 'guest';
