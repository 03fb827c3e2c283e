import { KV_WRITE_SLOTS } from '../../shared/config/workers_kv.ts';
import type { Namespace } from '../index.ts';

/**
 * When this isolate last wrote each key through an adapter. A cached read accepts only a younger
 * copy, and so sees that write. A floor would do so too, but would outdate the copies of all keys.
 */

/** The table is global, because each entry of the package has its own copy of this module. */
const TIMES = Symbol.for('edgetcd.writes');

function times(): Float64Array {
  const isolate = globalThis as { [TIMES]?: Float64Array };
  isolate[TIMES] ??= new Float64Array(KV_WRITE_SLOTS);
  return isolate[TIMES];
}

/** FNV-1a of the key with its namespace. */
function slotOf(etcd: Namespace, name: string): number {
  let hash = 0x811c9dc5;
  for (const byte of etcd.get(name).op().requestRange?.key ?? []) {
    hash = Math.imul(hash ^ byte, 0x01000193);
  }
  return (hash >>> 0) % KV_WRITE_SLOTS;
}

/** Only a write that succeeds counts, so that the copies still serve reads in an outage. */
export function noteWrite(etcd: Namespace, name: string): void {
  times()[slotOf(etcd, name)] = Date.now();
}

/** The time since the last write of any of these keys. */
export function unwrittenMs(etcd: Namespace, names: readonly string[]): number {
  const lastMs = Math.max(...names.map((name) => times()[slotOf(etcd, name)] ?? 0));
  return Math.max(0, Math.floor(Date.now() - lastMs));
}
