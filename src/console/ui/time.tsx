import { useEffect, useState } from 'preact/hooks';
import { ago } from './text.tsx';

const EVERY_MS = 10_000;

/** "3 minutes ago", with the exact time as its title. */
export function Time({ atMs }: { readonly atMs: number }) {
  const [, tick] = useState(0);
  const showsSeconds = Date.now() - atMs < 60_000;
  useEffect(() => {
    const timer = setInterval(() => tick((last) => last + 1), showsSeconds ? 1_000 : EVERY_MS);
    return () => clearInterval(timer);
  }, [showsSeconds]);
  const date = new Date(atMs);
  return (
    <time dateTime={date.toISOString()} title={date.toLocaleString()}>
      {ago(atMs)}
    </time>
  );
}
