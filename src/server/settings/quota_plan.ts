import { limits } from '../../shared/config.ts';

/** The limit on the state's size, as configured. */
export interface QuotaPlan {
  readonly bytes: number;
  /** A warning for the operator at the start, or null. */
  readonly notice: string | null;
}

/** @param configured ETCD_QUOTA_BACKEND_BYTES: 0 for the default, negative for no quota */
export function quotaPlan(configured: number, defaultBytes: number): QuotaPlan {
  const most = limits.stateBytesMax;
  const bytes = configured === 0 ? defaultBytes : configured;
  if (bytes < 0) {
    const notice = `no quota is set: the platform's limit of ${most} bytes of data applies`;
    return { bytes: most, notice };
  }
  if (bytes > most) {
    const notice = `ETCD_QUOTA_BACKEND_BYTES=${bytes} is more than the platform allows for a database: ${most} is used`;
    return { bytes: most, notice };
  }
  if (2 * bytes <= most) return { bytes, notice: null };
  const notice = `a member that receives a snapshot stores the state twice: a quota of ${bytes} bytes may exceed the platform's limit`;
  return { bytes, notice };
}
