import { mkdtempSync, rmSync } from 'node:fs';
import { Agent } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { bundleWorker } from '../../src/node/supervisor/bundle.ts';
import { freePort, HOST } from '../../src/node/supervisor/ports.ts';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import { startWorkerd } from '../../src/node/supervisor/workerd.ts';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { cpuSeconds } from '../cpu.ts';
import { startEtcd } from '../etcd.ts';
import { lightFetch } from '../overload/light_fetch.ts';

export const root = { name: 'root', password: 'the-password-of-the-benchmark' };

/** The fields of responses that the benchmark reads. */
interface Answer {
  readonly header: { readonly revision: string };
  readonly token?: string;
  readonly count?: string;
  readonly ID?: string;
  readonly result?: { readonly TTL?: string };
}

interface Process {
  readonly url: string;
  readonly pid: number | null;
  stop(): Promise<void>;
}

/** One member with a root password: etcd, or the deployed shape of a checkout. */
export class Server {
  readonly url: string;
  /** Null for etcd. */
  readonly checkout: string | null;
  readonly #process: Process;
  readonly #signal: AbortSignal;
  // workerd closes a connection after five idle seconds.
  readonly #agent = new Agent({ keepAlive: true, timeout: 3_000 });
  readonly #headers: Record<string, string> = {};

  static async start(checkout: string | null, signal: AbortSignal): Promise<Server> {
    const started = await (checkout === null ? startRival(signal) : startDeployed(checkout));
    const server = new Server(started, checkout, signal);
    try {
      await server.#logIn();
      return server;
    } catch (error) {
      await server.stop();
      throw error;
    }
  }

  private constructor(started: Process, checkout: string | null, signal: AbortSignal) {
    this.url = started.url;
    this.checkout = checkout;
    this.#process = started;
    this.#signal = signal;
  }

  async call(path: string, request: object): Promise<Answer> {
    return JSON.parse(await this.#ask(path, { method: 'POST', body: JSON.stringify(request) }));
  }

  async metric(name: string): Promise<number> {
    const text = await this.#ask('/metrics', { method: 'GET' });
    return Number(must(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)`, 'm').exec(text), name)[1]);
  }

  /** The CPU time of some work in µs for each item, with the flush that it leaves behind. */
  async cpuOf(items: number, work: () => Promise<unknown>): Promise<number> {
    const flushed = async () => {
      if (this.checkout !== null) await this.call('/v3/maintenance/defragment', {});
      return must(cpuSeconds(this.#process.pid), 'Linux reports the CPU time');
    };
    const before = await flushed();
    await work();
    return (1e6 * ((await flushed()) - before)) / items;
  }

  stop(): Promise<void> {
    this.#agent.destroy();
    return this.#process.stop();
  }

  async #ask(path: string, init: RequestInit): Promise<string> {
    this.#signal.throwIfAborted();
    const send = lightFetch(this.#agent);
    const response = await send(this.url + path, { ...init, headers: this.#headers });
    const text = await response.text();
    assert(response.ok, `${path}: ${text}`);
    return text;
  }

  async #logIn(): Promise<void> {
    if (this.checkout === null) {
      await this.call('/v3/auth/user/add', root);
      await this.call('/v3/auth/role/add', { name: 'root' });
      await this.call('/v3/auth/user/grant', { user: 'root', role: 'root' });
      await this.call('/v3/auth/enable', {});
    }
    for (let tries = 100; !this.#headers['authorization']; tries--) {
      try {
        this.#headers['authorization'] =
          (await this.call('/v3/auth/authenticate', root)).token ?? '';
      } catch (error) {
        if (tries === 0) throw error;
        await sleep(100, undefined, { signal: this.#signal });
      }
    }
  }
}

async function startRival(signal: AbortSignal): Promise<Process> {
  const { members, stop } = await startEtcd(signal, null, 1);
  return { ...must(members[0], 'the only member'), stop };
}

async function startDeployed(checkout: string): Promise<Process> {
  const script = await bundleWorker(join(checkout, 'src', 'worker.ts'));
  const persistPath = mkdtempSync(join(tmpdir(), 'edgetcd-bench-'));
  const port = await freePort();
  const workerd = await startWorkerd({
    script,
    bindings: {
      ETCD_INITIAL_CLUSTER: 'm1=do://m1',
      ETCD_ROOT_PASSWORD: root.password,
      // The default for a Worker, instead of the one for a member with a process of its own.
      EDGETCD_VERSION_INDEX_BYTES: '',
    },
    persistPath,
    listeners: [{ host: HOST, port }],
    v8Flags: [],
    onLine: () => {},
  });
  const stop = async () => {
    await workerd.stop();
    rmSync(persistPath, { recursive: true, force: true });
  };
  return { url: memberUrl(port), pid: workerd.pid, stop };
}
