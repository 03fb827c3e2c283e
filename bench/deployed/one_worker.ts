import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { bundleWorker, workerEntry } from '../../src/node/supervisor/bundle.ts';
import { HOST } from '../../src/node/supervisor/ports.ts';
import { compatibilityDate } from '../../src/node/supervisor/workerd_config.ts';
import { launchMiniflare } from '../../test/support/miniflare.ts';
import { childPids } from '../cpu.ts';
import { leaderFirst, type System } from '../system.ts';

/** The Worker that wrangler deploys, under Miniflare. Its members share one thread. */
export async function startWorker(
  members: number,
  signal: AbortSignal,
  /** Another checkout, which is the rival. */
  checkout?: string,
): Promise<System> {
  const names = Array.from({ length: members }, (_, i) => `m${i + 1}`);
  const entry = checkout ? resolve(checkout, 'src/worker.ts') : workerEntry;
  const system = await start(checkout ? 'rival' : 'ours', entry, ['MEMBER', 'EtcdMember'], {
    ETCD_INITIAL_CLUSTER: names.map((name) => `${name}=do://${name}`).join(),
    ETCD_LOG_LEVEL: 'error',
    ALLOW_NONE_AUTHENTICATION: 'yes',
    EDGETCD_FEATURE_DELAY: '0',
  });
  return { ...system, members: await leaderFirst(system.members, signal) };
}

export function startHandWritten(): Promise<System> {
  const entry = fileURLToPath(new URL('object_worker.ts', import.meta.url));
  return start('rival', entry, ['STORE', 'Store'], {});
}

async function start(
  name: System['name'],
  entry: string,
  [binding, className]: readonly [string, string],
  bindings: Record<string, string>,
): Promise<System> {
  const resourcePersistencePath = mkdtempSync(join(tmpdir(), 'edgetcd-bench-'));
  const script = await bundleWorker(entry);
  const earlier = childPids();
  const miniflare = launchMiniflare({
    ...{ script, modules: true, compatibilityDate, resourcePersistencePath, bindings },
    durableObjects: { [binding]: { className, useSQLite: true } },
    // Miniflare's own Worker in front would add the same cost to both sides.
    unsafeDirectSockets: [{ host: HOST, port: 0 }],
  });
  const { origin: url } = await miniflare.unsafeGetDirectURL();
  const stop = async () => {
    await miniflare.dispose();
    rmSync(resourcePersistencePath, { recursive: true, force: true });
  };
  // Miniflare does not tell which process it has started.
  const pid = childPids().find((child) => !earlier.includes(child)) ?? null;
  return { name, members: [{ name: 'workerd', url, pid }], stop };
}
