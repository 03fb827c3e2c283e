import { type Etcd, EtcdError } from '../../client/index.ts';
import { importLimits } from '../../shared/config/import.ts';
import type { Summary } from '../summary.ts';

/** Whether the cluster may have to compact its history for these changes, as far as it tells. */
export async function lacksRoomFor(etcd: Etcd, { total, bytes }: Summary): Promise<boolean> {
  try {
    const { dbSize, dbSizeQuota } = await etcd.call('/v3/maintenance/status', {});
    const needed = importLimits.storedFactor * bytes + importLimits.storedKeyBytes * total;
    // A server that states no quota does not make room by itself.
    return dbSizeQuota > 0 && dbSize + needed > dbSizeQuota;
  } catch (error) {
    // The user may lack the right to the status, which serves only a warning.
    if (error instanceof EtcdError) return false;
    throw error;
  }
}
