/** How Workers KV, Deno KV, Redis, Upstash, caches and cookies name an expiry. */
const EXPIRY =
  /^([ep]x(at)?|exp)$|(^|cache|keep|ensure)ttl|expir|deadline|max.?age|time.?to.?live|lifetime/i;

/**
 * Plain JavaScript lets a caller spell an expiry as another store does. A write that ignored it
 * would keep the key for ever. Other unknown options do no such harm, and pass.
 * @param options of a write that has no expiry in a form that it knows
 * @param advice what to write instead
 * @throws TypeError
 */
export function refuseExpiry(options: unknown, advice: string): void {
  if (!options) return;
  const isBare = typeof options !== 'object' || options instanceof Date;
  const [name] = isBare
    ? [options]
    : (Object.entries(options).find(([key, value]) => value && EXPIRY.test(key)) ?? []);
  if (name) throw new TypeError(`the option ${name} sets no expiry here: ${advice}`);
}
