import { kvCopyLimits } from '../../config/workers_kv.ts';

/**
 * The options by which a put keeps the expiration of a copied key, or why it cannot.
 * @param secondsMax the largest number that the target takes
 */
export function copiedExpiry(
  expiration: number | undefined,
  nowMs: number,
  secondsMax: number = kvCopyLimits.secondsMax,
): { expiration?: number; expirationTtl?: number } | 'expiring' | 'invalid' {
  if (expiration === undefined) return {};
  const expirationTtl = expiration - Math.floor(nowMs / 1000);
  // A longer life would keep a session or a token valid after its end.
  if (expirationTtl < kvCopyLimits.ttlSecondsMin) return 'expiring';
  if (expiration <= secondsMax) return { expiration };
  return expirationTtl <= secondsMax ? { expirationTtl } : 'invalid';
}
