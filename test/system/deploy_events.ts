import { setTimeout as sleep } from 'node:timers/promises';
import { intBetween } from '../../src/shared/lib/prng.ts';
import { pick } from '../sim/random.ts';
import { holds } from '../sim/violation.ts';
import { revisionOf } from './history.ts';
import { ALL, DATA, prefixRange } from './keys.ts';
import { eventually } from './patience.ts';
import type { Scene } from './scene.ts';
import { NEXT_RELEASE } from './shapes/releases.ts';
import { calmDown, EVICTED_MS, watchFromNow } from './sleep_events.ts';

/** The next release reaches some objects and then all, under load, and is rolled back. */
export async function deploy(scene: Scene): Promise<void> {
  const { site, prng } = scene;
  // The run began without the delay, so that it has all features of its own release.
  const variables = { ...NEXT_RELEASE, EDGETCD_FEATURE_DELAY: '' };
  await scene.allServe();
  for (const percent of [50, 100, 0]) {
    scene.log(`deploys the next release to ${percent} %`);
    await site.shape.deploy?.({ variables, percent, maxDelayMs: 0 });
    await scene.allServe();
    await sleep(intBetween(prng, 500, 1_500));
  }
}

/** A deploy replaces the operator's token, while a socket that it has opened hibernates. */
export async function rotateSecret(scene: Scene): Promise<void> {
  const { site, prng } = scene;
  const [leader] = await calmDown(scene);
  // Other streams would keep the member in memory.
  await Promise.all(scene.watchers.map((each) => each.stop()));
  const watchAs = (as: 'user' | 'root') => {
    const transport = pick(prng, ['webSocket', 'session'] as const);
    const target = site.target(leader, as);
    return watchFromNow(scene, { transport, target, request: prefixRange(ALL) });
  };
  const [user, operator] = [await watchAs('user'), await watchAs('root')];
  // An alarm of the load that has ended may wake the cluster once more.
  await sleep(2 * EVICTED_MS);
  const variables = { EDGETCD_OPERATOR_TOKEN: 'the-next-operator-of-the-system-test' };
  await site.shape.deploy?.({ variables, maxDelayMs: 0 });
  const revision = revisionOf(await scene.put(leader, `${DATA}secret`));
  await eventually('Y3', () => (user.seen >= revision ? null : `${user.name} misses ${revision}`));
  scene.log(`the socket of the user has ended ${user.endings.length} times`);
  await eventually('Y17', () => {
    holds(operator.seen < revision, 'Y17', () => `${operator.name} outlasts its secret`);
    return operator.endings.length > 0 ? null : `${operator.name} stays open`;
  });
  await Promise.all([user.stop(), operator.stop()]);
  await site.shape.deploy?.({ percent: 0, maxDelayMs: 0 });
  for (const each of scene.watchers) each.start();
}
