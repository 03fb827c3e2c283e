import { setTimeout as sleep } from 'node:timers/promises';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { Latencies } from '../latencies.ts';
import { sharesOf } from '../load.ts';
import { Tally } from '../scale/tally.ts';
import { type Call, type ObjectKind, type Population, resources } from './population.ts';
import { type Calls, type Transport, transports, type Via } from './transport.ts';

/** How long requests may take after the end of a run. */
const patienceMs = 60_000;

/** One run: closed loops, each with a connection of its own, and a watch of each resource. */
export interface ObjectsSpec {
  readonly endpoints: readonly string[];
  readonly via: Via;
  readonly kind: ObjectKind;
  readonly connections: number;
  /** The run ends after this time, or after so many requests. */
  readonly seconds: number;
  readonly requests: number;
}

export interface ObjectsResult {
  /** Successful ones. */
  readonly requests: number;
  /** Among them comparisons that did not hold. */
  readonly errors: number;
  readonly elapsedMs: number;
  readonly counts: Float64Array;
  /** CPU seconds of the load generator for each second of load; its limit is one core. */
  readonly generatorShare: number;
  /** Of the population after the run. */
  readonly objects: number;
  readonly revision: number;
  readonly bytes: number;
}

/** @throws if the watches miss a write, or a request has no response */
export async function runObjects(
  spec: ObjectsSpec,
  population: Population,
): Promise<ObjectsResult> {
  const transport = transports[spec.via];
  const seen = new Tally();
  const watches = resources.map((resource, i) => {
    const url = must(spec.endpoints[i % spec.endpoints.length], 'an endpoint');
    return transport.watch(new URL(url), `/registry/${resource}/`, seen);
  });
  try {
    await seen.until(() => seen.created === watches.length, 'watches of prefixes');
    const run = new Run(spec, population);
    const cpu = process.cpuUsage();
    const startMs = performance.now();
    await run.finished(transport);
    const elapsedMs = performance.now() - startMs;
    const { user, system } = process.cpuUsage(cpu);
    await seen.until(() => seen.events >= run.writes, `events of ${run.writes} writes`);
    const { size, revision, bytes } = population;
    return {
      requests: run.requests,
      errors: run.errors,
      elapsedMs,
      counts: run.latencies.counts,
      generatorShare: (user + system) / 1_000 / elapsedMs,
      objects: size,
      revision,
      bytes,
    };
  } finally {
    for (const watch of watches) watch.close();
  }
}

/** The counters of a run. It ends when the last response has arrived, so no write is in doubt. */
class Run {
  readonly #spec: ObjectsSpec;
  readonly #population: Population;
  readonly latencies = new Latencies();
  requests = 0;
  errors = 0;
  writes = 0;
  #sent = 0;
  #endMs = 0;
  #open = 0;
  #finish: () => void = () => undefined;

  constructor(spec: ObjectsSpec, population: Population) {
    this.#spec = spec;
    this.#population = population;
  }

  async finished(transport: Transport): Promise<void> {
    const { seconds } = this.#spec;
    const connections = sharesOf(this.#spec).flatMap((share) =>
      Array.from({ length: share.connections }, () =>
        transport.connect(new URL(share.url), this.#calls()),
      ),
    );
    this.#open = connections.length;
    const late = new AbortController();
    const done = new Promise<void>((resolve) => {
      this.#finish = resolve;
    });
    this.#endMs = performance.now() + seconds * 1_000;
    for (const connection of connections) connection.start();
    const limitMs = Math.min(seconds * 1_000 + patienceMs, 2 ** 31 - 1);
    const tooLong = sleep(limitMs, undefined, { signal: late.signal }).catch(() => undefined);
    await Promise.race([done, tooLong]);
    late.abort();
    for (const connection of connections) connection.stop();
    assert(this.#open === 0, `${this.#open} requests had no response within ${limitMs / 1_000} s`);
  }

  #calls(): Calls {
    let current: Call | null = null;
    return {
      next: () => {
        current = this.#next();
        if (current === null && --this.#open === 0) this.#finish();
        return current;
      },
      answered: (us, isOk, revision) => {
        this.latencies.record(us);
        const written = current?.written ?? null;
        const holds = written === null || revision !== null;
        if (isOk && holds) this.requests++;
        else this.errors++;
        if (written === null || revision === null) return;
        this.writes++;
        written(revision);
      },
      lost: () => void this.errors++,
    };
  }

  #next(): Call | null {
    const { kind, requests } = this.#spec;
    if (this.#sent === requests || performance.now() >= this.#endMs) return null;
    this.#sent++;
    return this.#population.next(kind);
  }
}
