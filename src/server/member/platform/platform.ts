import type { Prng } from '../../../shared/lib/prng.ts';

/** The platform's cryptographic randomness. */
export function cryptoRandom(): Prng {
  const word = new Uint32Array(1);
  return { next: () => (crypto.getRandomValues(word)[0] ?? 0) / 2 ** 32 };
}

/**
 * A clock in milliseconds that never goes back within an instance. The platform's clock is wall
 * time: after a step back, every timer would stop until that clock has caught up.
 */
export function monotonicClock(): () => number {
  let latest = 0;
  let offset = 0;
  return () => {
    const now = Date.now();
    if (now + offset < latest) offset = latest - now;
    latest = now + offset;
    return latest;
  };
}

/** 16 random hexadecimal digits that identify a database. */
export function newDatabaseId(): string {
  return crypto.randomUUID().replaceAll('-', '').slice(0, 16);
}
