import { raceTimer } from './race.ts';

/** The runtime's clock and timers, for code that takes them as an argument. */
export const wallClock = {
  nowMs: (): number => Date.now(),
  setTimer(callback: () => void, ms: number): () => void {
    const timer = setTimeout(callback, ms);
    return () => clearTimeout(timer);
  },
} as const;

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** The result of the work, or 'late' after that time. The work then continues. */
export function within<T>(ms: number, work: Promise<T>): Promise<T | 'late'> {
  return raceTimer(wallClock, ms, work, () => 'late' as const);
}
