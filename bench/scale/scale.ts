import { startCluster } from '../cluster.ts';
import type { LoadGenerator } from '../load.ts';
import type { ScaleOptions, ScalePart } from '../options.ts';
import type { Scale } from './environment.ts';
import type { Finding } from './finding.ts';
import { measureKeys } from './keys.ts';
import { measureLeases } from './leases.ts';
import { measureDelivery, measureIdleWatchers } from './watchers.ts';

const measurements: Readonly<Record<ScalePart, (scale: Scale) => Promise<Finding[]>>> = {
  watchers: measureIdleWatchers,
  delivery: async (scale) => [
    ...(await measureDelivery(scale, 0)),
    ...(await measureDelivery(scale, 1)),
  ],
  leases: measureLeases,
  keys: measureKeys,
};

/** Runs the selected parts, each on a new cluster, so that they do not affect each other. */
export async function measureScale(
  options: ScaleOptions,
  generator: LoadGenerator,
  signal: AbortSignal,
  progress: (text: string) => void,
): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const part of options.parts) {
    progress(`${part}: starting a cluster of three`);
    const system = await startCluster(signal, { restart: true });
    try {
      const { processOf } = system;
      findings.push(
        ...(await measurements[part]({
          ...options,
          system,
          processOf,
          generator,
          signal,
          progress,
        })),
      );
    } finally {
      await system.stop();
    }
  }
  return findings;
}
