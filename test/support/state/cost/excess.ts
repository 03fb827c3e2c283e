import { limits } from '../../../../src/shared/config.ts';
import { pick } from '../../../sim/random.ts';
import { Work } from './bounds.ts';
import { READS, type Request, WRITES } from './requests.ts';
import { UPKEEP } from './upkeep.ts';
import type { World } from './world.ts';

const READS_PER_WORLD = 8;

/** Sends some reads and then the writes. @returns what they read beyond their bounds */
export function excessOfSome(world: World): string[] {
  const reads = Array.from({ length: READS_PER_WORLD }, () => pick(world.prng, READS));
  return [...reads, ...WRITES].flatMap((request) => excess(world, request));
}

/** Lets the member do each kind of upkeep. @returns what that reads beyond its bounds */
export function excessOfUpkeep(world: World): string[] {
  return UPKEEP.flatMap((upkeep) => excess(world, upkeep));
}

/** What the request reads beyond its bound. */
export function excess(world: World, [name, method, send]: Request): string[] {
  const { member, shape } = world;
  if (shape.member === 'cold' && shape.unflushed === 0) member.restart();
  const work = new Work(world);
  const { length } = member.versions;
  // A change that is not flushed leaves the old row, which a request may pass once.
  const { flushedIndex } = member.machine;
  for (const { index, previous } of member.versions) {
    if (index > flushedIndex && previous) work.see(previous, false);
  }
  const cost = member.measure(() => send(world, work));
  // It has deleted the overdue keys that it met.
  const expired = member.versions.slice(length).filter((each) => each.name.endsWith('-brief'));
  for (const version of expired) work.see(version, false);
  work.bytes += expired.length * limits.deadlineRowBytes;
  const bound = work.bound(method);
  return (['rows', 'bytes', 'statementBytes', 'stepBytes'] as const)
    .filter((what) => cost[what] > bound[what])
    .map((what) => `${name}: ${cost[what]} ${what}, not ${Math.floor(bound[what])}`);
}
