import { useEffect, useState } from 'preact/hooks';
import { client } from '../connection.ts';

/** The time, which moves on each second while the page is used. */
export function useNow(): number {
  const [nowMs, setNow] = useState(Date.now);
  const isUsed = client.value !== null;
  useEffect(() => {
    if (!isUsed) return undefined;
    // The time has stood still while the page was hidden.
    setNow(Date.now());
    const timer = setInterval(() => setNow(Date.now()), 1_000);
    return () => clearInterval(timer);
  }, [isUsed]);
  return nowMs;
}
