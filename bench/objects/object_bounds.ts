import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { grpcProxyLimits } from '../../src/shared/config/node/bridge.ts';
import { assert } from '../../src/shared/lib/assert.ts';
import { intBetween, type Prng, seededPrng } from '../../src/shared/lib/prng.ts';
import { startProcesses } from '../bounds/processes.ts';
import { cpuGrowth, readCpuSeconds } from '../cpu.ts';
import { Latencies } from '../latencies.ts';
import { sharesOf } from '../load.ts';
import type { Tally } from '../loop.ts';
import { type Bench, type Run, rotated } from '../measure.ts';
import { type SystemSummary, summarizeSystem } from '../summary.ts';
import type { System } from '../system.ts';
import { divided, FrameSocket } from './frame_socket.ts';
import { ObjectText } from './object_text.ts';
import { bytesMax, bytesMin, pageLimit } from './population.ts';

/**
 * The requests of a Kubernetes API server whose I/O is measured alone, without Raft, etcd's API and
 * a state machine. An update writes the log and the object in three processes, waits for two of
 * them, and sends the old and the new value, as a watch needs them. A get reads a row, a list 50,
 * after a message to another process and back, as linearizable reads need it.
 */
const objectBounds = ['update', 'get', 'list'] as const;
type ObjectBound = (typeof objectBounds)[number];

export interface ObjectBoundSummary {
  readonly kind: ObjectBound;
  readonly connections: number;
  readonly limit: SystemSummary;
}

const script = readFileSync(new URL('object_worker.mjs', import.meta.url), 'utf8');
/** More objects would only take longer to create. */
const rowsMax = 10_000;
/** The requests of a frame fit in a row of the log. */
const requestsPerFrame = 128;
const warmUp = { seconds: 1, connections: 16, round: 0 };

/** Workers that are measured in turn with the systems, so that other load affects all equally. */
export class ObjectBounds {
  readonly #system: System;
  readonly #bench: Bench;
  readonly #frames: Frames;
  readonly #runs = new Map<string, Run[]>();

  private constructor(system: System, bench: Bench, frames: Frames) {
    this.#system = system;
    this.#bench = bench;
    this.#frames = frames;
  }

  static async start(bench: Bench): Promise<ObjectBounds> {
    const rows = Math.min(bench.options.keys, rowsMax);
    const objects = JSON.stringify({ rows, bytesMin, bytesMax, pageLimit });
    const system = await startProcesses(script, { OBJECTS: objects });
    const bounds = new ObjectBounds(system, bench, new Frames(seededPrng(1), rows));
    try {
      await Promise.all(system.members.map(({ url }) => fetch(url)));
      for (const kind of objectBounds) await bounds.#run({ kind, ...warmUp });
      return bounds;
    } catch (error) {
      await system.stop();
      throw error;
    }
  }

  /** Does nothing for other kinds of requests. */
  async measure(kindOfRequest: string, connections: number, round: number): Promise<void> {
    const kind = objectBounds.find((each) => each === kindOfRequest);
    if (kind === undefined) return;
    const { options, progress } = this.#bench;
    const run = await this.#run({ kind, connections, round, seconds: options.seconds });
    const id = idOf(kind, connections);
    this.#runs.set(id, [...(this.#runs.get(id) ?? []), run]);
    progress(`the runtime's limit for ${id}: ${Math.round(run.result.perSecond)}/s`);
  }

  summaries(): ObjectBoundSummary[] {
    const { connections: counts, seconds } = this.#bench.options;
    return objectBounds.flatMap((kind) =>
      counts.map((connections) => {
        const runs = this.#runs.get(idOf(kind, connections)) ?? [];
        return { kind, connections, limit: summarizeSystem(runs, seconds) };
      }),
    );
  }

  stop(): Promise<void> {
    return this.#system.stop();
  }

  async #run(spec: Spec): Promise<Run> {
    const system = this.#system;
    const tally: Tally = { requests: 0, errors: 0, latencies: new Latencies() };
    const encode = (requests: number) => this.#frames.encode(spec.kind, requests);
    const cpuBefore = readCpuSeconds(system);
    const startMs = performance.now();
    const sockets = framesOf(system, spec).map(
      ({ url, list }) => new FrameSocket(`${url}/${spec.kind}`, list, encode, tally),
    );
    try {
      await sleep(spec.seconds * 1_000, undefined, { signal: this.#bench.signal });
    } finally {
      for (const socket of sockets) socket.close();
    }
    const perSecond = tally.requests / ((performance.now() - startMs) / 1_000);
    const cpuSeconds = cpuGrowth(cpuBefore, readCpuSeconds(system));
    const isServed = tally.errors === 0 && tally.requests > 0;
    assert(isServed, `bench/objects/object_worker.mjs does not respond to "${spec.kind}"`);
    return { system: 'ours', result: { perSecond, ...tally }, rows: new Map(), cpuSeconds };
  }
}

function idOf(kind: ObjectBound, connections: number): string {
  return `${kind} x${connections}`;
}

/** Requests without a meaning, except for the rows that they read. */
class Frames {
  readonly #prng: Prng;
  readonly #text: ObjectText;
  readonly #rows: number;

  constructor(prng: Prng, rows: number) {
    this.#prng = prng;
    this.#text = new ObjectText(prng);
    this.#rows = rows;
  }

  encode(kind: ObjectBound, requests: number): Uint8Array {
    const each = { length: requests };
    if (kind === 'update') return Buffer.concat(Array.from(each, () => this.#update()));
    // A list is a whole page, if there are as many objects.
    const last = Math.max(0, this.#rows - (kind === 'list' ? pageLimit : 1));
    const ids = Uint32Array.from(each, () => intBetween(this.#prng, 0, last));
    return new Uint8Array(ids.buffer);
  }

  /** A row and its new value, with its length. */
  #update(): Buffer {
    const value = this.#text.draw(intBetween(this.#prng, bytesMin, bytesMax));
    const head = Buffer.alloc(8);
    head.writeUInt32BE(intBetween(this.#prng, 0, this.#rows - 1), 0);
    head.writeUInt32BE(value.length, 4);
    return Buffer.concat([head, value]);
  }
}

interface Spec {
  readonly kind: ObjectBound;
  readonly connections: number;
  readonly seconds: number;
  readonly round: number;
}

/**
 * The sockets of a run, as many as the bridge would open, with the frames of each. Only the first
 * process, the leader, writes.
 */
function framesOf(system: System, { kind, connections, round }: Spec) {
  const endpoints = kind === 'update' ? rotated(system, 0).slice(0, 1) : rotated(system, round);
  // A list is a frame of its own, because no client waits for the lists of others.
  const most = kind === 'list' ? 1 : requestsPerFrame;
  const { callsPerLink, links } = grpcProxyLimits;
  return sharesOf({ endpoints, connections }).flatMap((share) =>
    divided(share.connections, callsPerLink, links).map((requests) => {
      return { url: share.url, list: divided(requests, most) };
    }),
  );
}
