import { setTimeout as sleep } from 'node:timers/promises';
import { WebSocket } from 'ws';
import { Etcd, EtcdError, type EtcdOptions, type SocketLike } from '../../src/client/index.ts';
import { REPEAT_MS_MAX } from '../../src/shared/api/idempotency.ts';
import { intBetween, type Prng, seededPrng } from '../../src/shared/lib/prng.ts';
import { chance, pick } from '../sim/random.ts';
import { holds, Violation } from '../sim/violation.ts';
import { asCallError } from './doors/client.ts';
import { ALL } from './keys.ts';
import { ends, eventually, insist } from './patience.ts';
import { hasSeparatePeers } from './plan.ts';
import { memberName } from './shapes/shape.ts';
import type { Site } from './site.ts';
import { tlsOptionsFor } from './tls.ts';

const KEY = `${ALL}counter`;
const CLIENTS = 4;
const CALLERS = 32;
/** A fault begins after so many increments. */
const FAULT_EVERY = 1_500;
/** The share of requests, responses and frames that a client loses. */
const LOSS = 0.02;

/**
 * Y10: the project's client increments one counter, while it loses responses, and while members are
 * killed and cut off. No call fails, and each gets another number.
 */
export async function count(site: Site, total: number, log: (line: string) => void) {
  const prng = seededPrng(site.plan.seed + 1);
  const clients = Array.from({ length: CLIENTS }, (_, i) => lossyClient(site, i, prng));
  const values = new Set<number>();
  let begun = 0;
  const caller = async (etcd: Etcd): Promise<void> => {
    while (begun++ < total) {
      const { value } = await ends('an increment', etcd.increment(KEY), REPEAT_MS_MAX).catch(
        (error) => {
          if (!(error instanceof EtcdError)) throw error;
          throw new Violation('Y10', `an increment ends as ${error.outcome}: ${error.message}`);
        },
      );
      holds(!values.has(value), 'Y10', () => `two increments return ${value}`);
      values.add(value);
      await sleep(intBetween(prng, 0, 40));
    }
  };
  const faults = async (): Promise<void> => {
    for (let turn = 1; turn * FAULT_EVERY < total; turn++) {
      for (let size = values.size; size < turn * FAULT_EVERY; size = values.size) {
        const problem = () => (values.size > size ? null : `the count stays at ${size}`);
        await eventually('Y10', problem, REPEAT_MS_MAX);
      }
      await fault(site, turn, prng, log);
    }
  };
  try {
    await Promise.all(clients.map(seeRevision));
    const callers = Array.from({ length: CALLERS }, (_, i) => caller(clients[i % CLIENTS] as Etcd));
    await Promise.all([...callers, faults()]);
    const stored = await clients[0]?.get(KEY).number();
    holds(stored === total, 'Y10', () => `${total} increments give ${stored}`);
    log(`${total} increments give ${stored}`);
  } finally {
    for (const etcd of clients) etcd.close();
  }
}

/**
 * A restore raises the feature level anew. For some minutes the cluster then repeats a lost write
 * only if it can place the first attempt behind a later revision, so the client makes one.
 */
async function seeRevision(etcd: Etcd): Promise<void> {
  const put = () => etcd.put(`${KEY}/start`, '').catch(asCallError);
  await insist('the first put of a client that counts', put);
}

/** Kills and partitions in turn, mostly of the leader. */
async function fault(site: Site, turn: number, prng: Prng, log: (line: string) => void) {
  const { shape, plan } = site;
  const [leader] = await site.roles();
  const victim = chance(prng, 0.7) ? leader : pick(prng, site.members);
  const member = plan.shape === 'deployed' ? victim : victim % shape.urls.length;
  const cuts = turn % 2 === 0 && hasSeparatePeers(plan);
  log(`${cuts ? 'cuts off' : 'kills'} ${memberName(member)} while clients count`);
  await (cuts ? shape.setLinks({ member, kind: 'cut' }) : shape.kill(member));
  await sleep(intBetween(prng, 1_500, 4_000));
  await (cuts ? shape.setLinks(null) : shape.start());
}

function lossyClient(site: Site, number: number, prng: Prng): Etcd {
  const { cluster, token } = site.target(0);
  const endpoints = new Set(site.members.map((member) => site.target(member + number).url));
  const lose = () => {
    if (chance(prng, LOSS)) throw new TypeError('lost on purpose');
  };
  const lossy: Pick<EtcdOptions, 'fetch' | 'webSocket'> = {
    fetch: async (url, init) => {
      lose();
      const response = await fetch(url, init);
      const whole = new Response(await response.arrayBuffer(), response);
      lose();
      return whole;
    },
    webSocket: (url, protocols) => {
      const socket = new WebSocket(url, protocols && [...protocols], tlsOptionsFor(url));
      socket.on('message', () => chance(prng, LOSS) && socket.terminate());
      return socket as unknown as SocketLike;
    },
  };
  return new Etcd({
    ...lossy,
    endpoints: [...endpoints],
    transport: number % 2 === 0 ? 'fetch' : 'session',
    timeoutMs: REPEAT_MS_MAX,
    ...(cluster !== null && { cluster }),
    ...(token !== null && { auth: { token } }),
  });
}
