import { Agent } from 'node:http';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { WebSocket } from 'ws';
import type { Etcd, EtcdOptions } from '../../src/client/index.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { cpuSeconds } from '../cpu.ts';
import { startEtcd } from '../etcd.ts';
import { inMiB, MemoryMeter } from '../isolate/memory_meter.ts';
import type { OverloadTarget } from '../options.ts';
import { secret, startDeployed } from '../size/limited_deployment.ts';
import { lightFetch } from './light_fetch.ts';

export const root = { name: 'root', password: secret };

interface Server {
  readonly url: string;
  readonly pid: number | null;
  /** Ends the instances of all members, as a deploy does. etcd only loses its connections. */
  readonly deploy?: () => Promise<unknown>;
  /** @throws if the platform would have ended the isolate */
  readonly check?: () => void;
  /** Of heap and buffers. */
  readonly peakMiB?: () => string;
  stop(): Promise<void>;
}

/** Our cluster has a root password. etcd has none, because the waiters of 3.4 then time out. */
export interface Target extends Server {
  deploy(): Promise<unknown>;
  readonly isRival: boolean;
  /** A client with connections of its own, which is no part of the crowd. */
  readonly bystander: Etcd;
  /** Fires when the cluster stops. */
  readonly stopped: AbortSignal;
  /** A new client, as each request of a Worker has. All share one login. */
  visitor(): Etcd;
  cpuMs(): number;
}

/** @param checkout has the Worker and the client */
export async function startTarget(
  name: OverloadTarget,
  checkout: string,
  signal: AbortSignal,
): Promise<Target> {
  const client = pathToFileURL(join(checkout, 'src/client/index.ts')).href;
  const { Etcd: Client } = (await import(client)) as { Etcd: typeof Etcd };
  const server = await (name === 'etcd'
    ? startRival(signal)
    : startOurs(name === 'one' ? 1 : 3, checkout, signal));
  // workerd closes a connection after five idle seconds.
  const agent = new Agent({ keepAlive: true, maxFreeSockets: Infinity, timeout: 4_000 });
  const common = { endpoints: server.url, auth: { username: root.name, password: secret } };
  const webSocket = (url: string, protocols?: string[]) => new WebSocket(url, protocols);
  const stopped = new AbortController();
  const send = lightFetch(agent);
  // The next server gets the same port, and the visitors of a failed run must not reach it.
  const fetch: typeof send = (...request) =>
    stopped.signal.aborted ? new Promise(() => {}) : send(...request);
  const options = { ...common, fetch, ...(name !== 'etcd' && { webSocket }) };
  const bystander = new Client(common);
  return {
    ...server,
    deploy: server.deploy ?? (async () => agent.destroy()),
    isRival: name === 'etcd',
    bystander,
    stopped: stopped.signal,
    visitor: () => new Client(options as EtcdOptions),
    cpuMs: () => 1_000 * (cpuSeconds(server.pid) ?? Number.NaN),
    async stop() {
      stopped.abort();
      await bystander.close();
      agent.destroy();
      await server.stop();
    },
  };
}

async function startOurs(members: number, checkout: string, signal: AbortSignal): Promise<Server> {
  const isolate = await startDeployed(members, null, signal, 0, join(checkout, 'src/worker.ts'));
  const memory = new MemoryMeter(isolate);
  return {
    ...isolate,
    deploy: async () => (await fetch(`${isolate.url}/bench/reset`)).text(),
    check: () => memory.check(),
    peakMiB: () => inMiB(memory.takePeak().total),
    stop() {
      memory.stop();
      return isolate.stop();
    },
  };
}

async function startRival(signal: AbortSignal): Promise<Server> {
  const { members, stop } = await startEtcd(signal, null, 1);
  const { url, pid } = must(members[0], 'the only member');
  return { url, pid, stop };
}
