import { setTimeout as sleep } from 'node:timers/promises';
import { create } from '@bufbuild/protobuf';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { WatchCreateRequestSchema, type WatchResponse } from '../../src/shared/api/gen/rpc_pb.ts';
import { freeFirstPort } from '../e2e/cluster.ts';
import { QUICK } from '../support/cases.ts';
import type { WatchTransport } from '../system/doors/door.ts';
import { WATCH_TRANSPORTS } from '../system/doors/doors.ts';
import { prefixRange } from '../system/keys.ts';
import { eventually, PATIENCE_MS } from '../system/patience.ts';
import { type Call, USUAL, type Visitor } from './call.ts';
import { atMember, DOORS, nearReads } from './doors.ts';
import { watchAtTheEdge } from './method_doors.ts';
import { CALLER_RULES, LIMIT_RULES, type Situation } from './rules.ts';
import { OPERATOR_TOKEN, Site } from './site.ts';

/** Sends every rule through every door: docs/internals/testing.md. */

/** A user who has lost a right may use it for the bound of its reads. */
const BOUND_MS = 1_000;

const NOT_THE_OWNER = { refuses: () => true, refusal: /the owner's route takes only the secret/ };

const sites: Site[] = [];
const ending = new AbortController();

beforeAll(async () => {
  for (const name of ['deployed', 'start', 'listeners'] as const) {
    const site = new Site(name, await freeFirstPort());
    sites.push(site);
    await site.start();
    await site.addCluster('other');
  }
}, 120_000);

afterAll(async () => {
  ending.abort();
  await Promise.all(sites.map((site) => site.stop()));
});

/** A quick run tries each rule only in its first situation. */
const rowsOf = (rules: typeof CALLER_RULES) =>
  Object.entries(rules).flatMap(([rule, cases]) =>
    Object.entries(cases)
      .slice(0, QUICK ? 1 : undefined)
      .map(([where, arrange]) => ({ name: `${rule}: ${where}`, arrange })),
  );

for (const [rules, concurrent] of [
  [CALLER_RULES, true],
  [LIMIT_RULES, false],
] as const) {
  describe(concurrent ? 'the caller' : 'the limits', { concurrent }, () => {
    // The row of the memory budget moves gigabytes, for 90 s beside the other suites.
    it.for(rowsOf(rules))('$name', { timeout: 360_000 }, async ({ arrange }) => {
      const faults = await Promise.all(
        sites.map(async (site) => check(site, await arrange(site), !concurrent)),
      );
      expect(faults.flat()).toEqual([]);
    });
  });
}

const isOfBridge = (door: string): boolean => /^gRPC( |$)/.test(door);

/** @returns what the doors of the site do wrong */
async function check(site: Site, given: Situation, isLimit: boolean): Promise<string[]> {
  const { visitor, revoke, bridgeRefuses = given.refuses } = given;
  const kinds = Object.entries({
    bounded: { maxStalenessMs: BOUND_MS },
    'with a floor': { maxStalenessMs: BOUND_MS, minRevision: await site.floorOf(visitor) },
    leased: { isLeased: true },
  });
  const doors = Object.entries(DOORS)
    .filter(([name, { shape }]) => shape === site.name && (visitor.grpc || !isOfBridge(name)))
    .flatMap(([name, door], i) => {
      const situation = isOfBridge(name) ? { ...given, refuses: bridgeRefuses } : given;
      const caller = door.isBound ? site.bound(visitor) : visitor;
      if (caller === null || (door.isBound && situation.isAboutToken)) return [];
      const token = isLimit && door.needsOperator?.(caller) ? OPERATOR_TOKEN : caller.token;
      // Megabytes take long, so the doors share the kinds of such reads.
      const own = kinds.filter((_, kind) => !situation.input || kind === i % kinds.length);
      const near = (door.isNear ? own : []).map(([kind, freshness]) => ({
        name: `${name}, ${kind}`,
        situation,
        ...nearReads(door, caller, { ...freshness, ...situation.freshness }),
      }));
      const opened = door.open({ ...caller, token });
      if (!door.isOwners) return [...near, { name, situation, ...opened }];
      if (!isLimit) return [{ name, situation: { ...situation, ...NOT_THE_OWNER }, ...opened }];
      // The owner is root, whose calls would change the cluster under the other doors.
      const calls = opened.calls.filter(({ needs }) => needs !== 'root');
      const refuses = situation.isAboutGuests ? () => false : situation.refuses;
      return [{ name, situation: { ...situation, refuses }, ...opened, calls }];
    });
  const faults: string[] = [];
  if (revoke !== undefined) {
    for (const { calls } of doors) await calls[0]?.send(USUAL);
    faults.push(...(await checkRevocation(site, given)));
    await sleep(BOUND_MS);
  }
  if (given.history) faults.push(...(await checkHistory(site, given)));
  for (const { name, calls, close, situation } of doors) {
    for (const call of calls) {
      const fault = await faultOf(call, situation);
      if (fault !== null) faults.push(`${name}, ${call.name}: ${fault}`);
    }
    close();
  }
  return faults;
}

/** A call that no rule refuses may fail for reasons of its own, but not by a fault of the door. */
const BROKEN = /^(13|14|internal|unavailable|HTTP 5\d\d|threw|closed) /;

async function faultOf(call: Call, { refuses, refusal, input, isBurst }: Situation) {
  // A response from the isolate's cache is no request to the cluster.
  const uncached = () => isBurst && call.isNear && { prefix: `app/${crypto.randomUUID()}/` };
  const send = () =>
    Promise.race([
      call
        .send({ ...USUAL, ...input, ...uncached() })
        .catch((error) => `threw ${error}: ${error.cause}`),
      sleep(PATIENCE_MS, 'threw nothing, and has not ended', { ref: false }),
    ]);
  const isRefusal = (outcome: string) => refusal.test(outcome);
  const outcomes = [await send()];
  // A busy machine may take so long for some calls that they keep the limit.
  while (isBurst && refuses(call) && !outcomes.some(isRefusal) && outcomes.length < 20) {
    outcomes.push(...(await Promise.all([send(), send(), send()])));
  }
  const [first = ''] = outcomes;
  if (refuses(call)) return outcomes.some(isRefusal) ? null : `must be refused, but: ${first}`;
  return isRefusal(first) || BROKEN.test(first) ? `must not fail, but: ${first}` : null;
}

function transportsOf(site: Site): [string, WatchTransport][] {
  const { grpc, client: _, ...others } = WATCH_TRANSPORTS;
  if (site.name !== 'deployed') return Object.entries({ grpc, 'gRPC again': grpc });
  const pinned = (['http', 'webSocket'] as const).map((name): [string, WatchTransport] => [
    `${name} at a member`,
    (target, options) => others[name](atMember(target), options),
  ]);
  return [...Object.entries({ ...others, 'gRPC-Web': watchAtTheEdge }), ...pinned];
}

/** Opens a watch by each transport, revokes the right, and writes a key that they watch. */
async function checkRevocation(site: Site, { visitor, revoke, watchesGoOn }: Situation) {
  const key = `app/watched/${crypto.randomUUID()}`;
  // The front shares equal watches of gRPC: the visitor must not live on the one of root.
  if (site.name !== 'deployed') await watch(WATCH_TRANSPORTS.grpc, site.rootOf(visitor), key);
  else await untilReplicaServes(site, visitor);
  const watches = await Promise.all(
    transportsOf(site).map(async ([name, open]) => {
      return { name, responses: await watch(open, visitor, key) };
    }),
  );
  await revoke?.();
  await site.v3(visitor, 'kv/put', { key_utf8: key });
  const faults: string[] = [];
  for (const { name, responses } of watches) {
    const isServed = (await nextEvents(responses)) > 0;
    if (isServed === (watchesGoOn === true)) continue;
    faults.push(`${name}: the open watch ${isServed ? 'gets an event' : 'ends'}`);
  }
  return faults;
}

/** A member takes the watches while the replica loads. */
function untilReplicaServes(site: Site, visitor: Visitor): Promise<void> {
  return eventually('V6', async () => {
    await watch(WATCH_TRANSPORTS.webSocket, site.rootOf(visitor), 'none/');
    return (await site.replicaSockets(visitor)) > 0 ? null : 'no replica takes a watch';
  });
}

async function checkHistory(site: Site, { visitor, input, history = 0 }: Situation) {
  const faults: string[] = [];
  for (const [name, open] of transportsOf(site)) {
    const responses = await watch(open, visitor, input?.prefix ?? USUAL.prefix, 1n);
    const sizes: number[] = [];
    const count = () => sizes.reduce((sum, size) => sum + size, 0);
    while (count() < history && sizes.at(-1) !== 0) sizes.push(await nextEvents(responses));
    await responses.return?.();
    if (count() !== history || sizes.length < 2) faults.push(`${name}: the watch gets ${sizes}`);
  }
  return faults;
}

/** @returns the responses after the one that confirms the watch */
async function watch(open: WatchTransport, visitor: Visitor, prefix: string, startRevision = 0n) {
  const request = create(WatchCreateRequestSchema, { ...prefixRange(prefix), startRevision });
  const options = { request, requireLeader: false, signal: ending.signal };
  const responses = open(visitor, options)[Symbol.asyncIterator]();
  expect((await responses.next()).value).toMatchObject({ created: true, canceled: false });
  return responses;
}

/** The number of events in the next response; 0 if the watch ends in any way. */
function nextEvents(responses: AsyncIterator<WatchResponse>): Promise<number> {
  return responses.next().then(
    ({ done, value }) => (done ? 0 : value.events.length),
    () => 0,
  );
}
