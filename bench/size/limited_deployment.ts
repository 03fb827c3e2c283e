import { readFileSync } from 'node:fs';
import { Worker } from 'node:worker_threads';
import { DeploymentClient } from '../../src/cli/snapshot/deployment_client.ts';
import { Etcd } from '../../src/client/index.ts';
import { MemoryMeter, totalOf } from '../isolate/memory_meter.ts';
import { memberNames, type SharedIsolate, startIsolate } from '../isolate/shared_isolate.ts';

/** What the platform allows an event. */
const eventCpuMsMax = 30_000;
export const secret = 'the-password-and-token-of-the-benchmark';
export const patient = { transport: 'fetch', timeoutMs: 600_000 } as const;

interface Counters {
  readonly rowsRead: number;
  readonly instances: number;
  /** The reasons for which members have ended themselves. */
  readonly aborts: readonly string[];
}

interface Usage {
  readonly eventCpuMs: number;
  /** Of heap and buffers, with garbage. */
  readonly peakBytes: number;
  /** What a collection leaves afterwards. */
  readonly liveBytes: number;
}

/** Starts the deployed shape with a root password. @param worker the entry of another checkout */
export function startDeployed(
  members: number,
  quotaBytes: number | null,
  signal: AbortSignal,
  bytesMax = 0,
  worker?: string,
): Promise<SharedIsolate> {
  const peers = memberNames.slice(0, members).map((name) => `${name}=do://${name}`);
  const variables = {
    ETCD_INITIAL_CLUSTER: peers.join(','),
    ETCD_QUOTA_BACKEND_BYTES: `${quotaBytes ?? ''}`,
    BENCH_DATABASE_BYTES: `${bytesMax}`,
    ETCD_ROOT_PASSWORD: secret,
    EDGETCD_OPERATOR_TOKEN: secret,
    // A deployment's defaults instead of the launcher's.
    ALLOW_NONE_AUTHENTICATION: '',
    EDGETCD_RECLAIM_SPACE: '',
    EDGETCD_SELF_HOSTED: '',
    ETCD_HEARTBEAT_INTERVAL: '',
    ETCD_ELECTION_TIMEOUT: '',
  };
  const entry = readFileSync(new URL('entry.mjs', import.meta.url), 'utf8');
  return startIsolate(signal, variables, entry, worker);
}

/** The deployed shape, under the platform's limits of memory and CPU time. */
export class LimitedDeployment {
  readonly isolate: SharedIsolate;
  readonly etcd: Etcd;
  readonly operator: DeploymentClient;
  readonly #memory: MemoryMeter;
  readonly #events: Worker;
  #eventCpuMs = 0;
  #eventError: Error | null = null;

  /**
   * @param quotaBytes null: the default
   * @param bytesMax a commit fails beyond this size; 0: never
   */
  static async start(
    members: number,
    quotaBytes: number | null,
    signal: AbortSignal,
    bytesMax = 0,
  ) {
    return new LimitedDeployment(await startDeployed(members, quotaBytes, signal, bytesMax));
  }

  private constructor(isolate: SharedIsolate) {
    const { url, pid } = isolate;
    this.isolate = isolate;
    this.etcd = new Etcd({
      endpoints: url,
      auth: { username: 'root', password: secret },
      ...patient,
    });
    this.operator = new DeploymentClient([url], secret);
    this.#memory = new MemoryMeter(isolate);
    const meter = new URL('event_meter.mjs', import.meta.url);
    this.#events = new Worker(meter, { workerData: { url, pid }, execArgv: [] });
    this.#events.on('message', (ms: number) => {
      this.#eventCpuMs = Math.max(this.#eventCpuMs, ms);
    });
    this.#events.on('error', (error: Error) => {
      this.#eventError = error;
    });
  }

  /** @throws if the platform would have ended the isolate */
  check(): void {
    this.#memory.check();
    if (this.#eventError !== null) throw this.#eventError;
    if (this.#eventCpuMs > eventCpuMsMax) throw new Error('an event has exceeded its CPU time');
  }

  /** Since the last call. */
  async takeUsage(): Promise<Usage> {
    this.check();
    const { inspector } = this.isolate;
    const eventCpuMs = this.#eventCpuMs;
    const peakBytes = Math.max(
      totalOf(await inspector.memory(false)),
      this.#memory.takePeak().total,
    );
    const liveBytes = totalOf(await inspector.memory(true));
    this.#eventCpuMs = 0;
    return { eventCpuMs, peakBytes, liveBytes };
  }

  counters(): Promise<Counters> {
    return this.#ask('counters');
  }

  /** Ends the instances of all members without warning. */
  reset(): Promise<Counters> {
    return this.#ask('reset');
  }

  async stop(): Promise<void> {
    this.#memory.stop();
    await this.#events.terminate();
    await this.isolate.stop();
    await this.etcd.close();
  }

  async #ask(route: string): Promise<Counters> {
    return (await (await fetch(`${this.isolate.url}/bench/${route}`)).json()) as Counters;
  }
}
