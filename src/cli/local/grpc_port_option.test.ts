import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { runHere } from '../../../test/support/cli/run.ts';
import { runProgram } from '../../node/run_program.mjs';
import { must } from '../../shared/lib/assert.ts';
import { openGrpcPort } from './grpc_port_option.ts';

vi.mock('../../node/run_program.mjs', () => ({ runProgram: vi.fn(), runWithNode: vi.fn() }));

const ip = '127.0.0.1';
let printed = '';
beforeEach(() => {
  printed = '';
  vi.spyOn(process.stdout, 'write').mockImplementation((text) => {
    printed += text;
    return true;
  });
});

/** A server that answers with its name. */
async function serverNamed(name: string) {
  const server = createServer((_, response) => response.setHeader('connection', 'close').end(name));
  await once(server.listen(0, ip), 'listening');
  onTestFinished(() => void server.close());
  return { server, port: (server.address() as AddressInfo).port };
}

async function freePort(): Promise<number> {
  const { server, port } = await serverNamed('');
  await once(server.close(), 'close');
  return port;
}

async function opened() {
  const port = await freePort();
  const grpc = must(await openGrpcPort([`--grpc-port=${port}`]), 'it has the flag');
  onTestFinished(grpc.close);
  return { grpc, get: async () => (await fetch(`http://${ip}:${port}`)).text() };
}

it('wrangler gets the same arguments with the flag and without it', async () => {
  const argsOf = async (...flags: string[]) => {
    await runHere(['dev', '--port', '1', ...flags, '--env', 'a']);
    return vi.mocked(runProgram).mock.lastCall?.[1] ?? [];
  };
  const plain = await argsOf();
  expect(plain[0]).toMatch(/wrangler\.js$/);
  const port = await freePort();
  // The second run finds the port closed again.
  for (const flags of [['--grpc-port', `${port}`], [`--grpc-port=${port}`]]) {
    expect(await argsOf(...flags)).toEqual([expect.stringMatching(/^--import=/), ...plain]);
  }
});

it.each([
  ['--grpc-port', 'must be a number from 1 to 65535'],
  ['--grpc-port --port 1', 'not "--port"'],
  ['--grpc-port=0', 'must be a number'],
  ['--grpc-port 2 --grpc-port 3', 'only once'],
  ['--grpc-port 2 --port=2', 'another one than --port'],
  ['--grpc-port 2 --remote', 'leave out --remote'],
])('refuses %s', (flags, words) => expect(openGrpcPort(flags.split(' '))).rejects.toThrow(words));

it('says that the port is taken', async () => {
  const { port } = await serverNamed('other');
  await expect(openGrpcPort([`--grpc-port=${port}`])).rejects.toThrow('another program has');
});

it('a call waits while the Worker starts or reloads', async () => {
  const { grpc, get } = await opened();
  for (const name of ['first', 'second']) {
    const answer = get();
    const { port } = await serverNamed(name);
    grpc.onMessage({ event: 'RUNTIME_READY', ip, port });
    expect(await answer).toBe(name);
    grpc.onMessage({ event: 'RUNTIME_RELOADS' });
  }
  expect(printed.match(/gRPC is ready/g)).toHaveLength(1);
});

it.each(['runtime', 'proxy'])("uses wrangler's proxy only without a report: %s", async (name) => {
  const { grpc, get } = await opened();
  const [runtime, proxy] = [await serverNamed('runtime'), await serverNamed('proxy')];
  vi.useFakeTimers();
  grpc.onMessage({ event: 'DEV_SERVER_READY', ip, port: proxy.port });
  if (name === 'runtime') grpc.onMessage({ event: 'RUNTIME_READY', ip, port: runtime.port });
  vi.runAllTimers();
  vi.useRealTimers();
  expect(await get()).toBe(name);
  expect(printed.includes('does not learn that a gRPC call is cancelled')).toBe(name === 'proxy');
});
