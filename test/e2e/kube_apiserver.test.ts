// @module-tag nightly, because the program is a large download.

import { generateKeyPairSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Agent, fetch } from 'undici';
import { afterEach, expect, it } from 'vitest';
import { freePort } from '../../src/node/supervisor/ports.ts';
import { isInstalled } from '../support/node/installed.ts';
import { program } from '../support/node/program.ts';
import { eventually, freeFirstPort, Workshop } from './cluster.ts';

/** Kubernetes' API server, with edgetcd as its store. */

const TOKEN = 'the-token-of-this-test';
/** Together they are several times what a member of a deployment lets wait. */
const [SECRETS, SECRET_BYTES] = [24, 700_000];
const workshop = new Workshop();
afterEach(() => workshop.clear(), 60_000);

async function selfHosted(): Promise<readonly string[]> {
  const options = { dataDir: workshop.dataDir(), port: await freeFirstPort(), size: 3 };
  return (await workshop.launch(options)).endpoints;
}

async function behindTheBridge(): Promise<readonly string[]> {
  const [port, bridgePort] = [await freeFirstPort(), await freePort()];
  const flags = [`--port=${port}`, '--ip=127.0.0.1', '--inspector-port=0'];
  await workshop
    .program(process.execPath, [program, 'dev', ...flags, '--persist-to', workshop.dataDir()])
    .waitFor(/Ready on/, 90_000);
  const listen = ['--endpoints', `http://127.0.0.1:${port}`, '--listen', `127.0.0.1:${bridgePort}`];
  await workshop
    .program(process.execPath, [program, 'grpc-proxy', ...listen])
    .waitFor(/gRPC at/, 20_000);
  return [`http://127.0.0.1:${bridgePort}`];
}

async function startApiServer(endpoints: readonly string[]) {
  const [directory, port] = [workshop.dataDir(), await freePort()];
  const [key, tokens] = [join(directory, 'accounts.key'), join(directory, 'tokens.csv')];
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 });
  writeFileSync(key, privateKey.export({ type: 'pkcs1', format: 'pem' }));
  writeFileSync(tokens, `${TOKEN},admin,1,system:masters\n`);
  const server = workshop.program('kube-apiserver', [
    `--etcd-servers=${endpoints.join()}`,
    `--cert-dir=${directory}`,
    `--secure-port=${port}`,
    '--bind-address=127.0.0.1',
    '--advertise-address=127.0.0.1',
    '--endpoint-reconciler-type=none',
    '--service-cluster-ip-range=10.0.0.0/24',
    '--service-account-issuer=https://kubernetes.default.svc',
    `--service-account-key-file=${key}`,
    `--service-account-signing-key-file=${key}`,
    `--token-auth-file=${tokens}`,
  ]);
  // It has signed its own certificate.
  const dispatcher = new Agent({ connect: { rejectUnauthorized: false } });
  const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' };
  const send = (method: string, path: string, body?: object) =>
    fetch(`https://127.0.0.1:${port}${path}`, {
      method,
      headers,
      dispatcher,
      body: body ? JSON.stringify(body) : null,
    });
  const isReady = async () => (await send('GET', '/readyz').catch(() => null))?.ok === true;
  await eventually('it is ready', 120_000, isReady);
  return { send, stop: () => dispatcher.destroy().then(() => server.stop()) };
}

it.skipIf(!isInstalled('kube-apiserver', '--version')).each([
  ['self-hosted', selfHosted],
  ['behind the bridge', behindTheBridge],
])(
  'kube-apiserver watches, takes a burst of large objects, and keeps them: %s',
  { timeout: 300_000 },
  async (_, startStore) => {
    const endpoints = await startStore();
    const first = await startApiServer(endpoints);
    const path = '/api/v1/namespaces/kube-system/secrets';
    const watch = await first.send('GET', `${path}?watch=true&fieldSelector=metadata.name=s0`);
    const data = { large: Buffer.alloc(SECRET_BYTES, 'a').toString('base64') };
    const create = async (_: unknown, i: number) => {
      const response = await first.send('POST', path, { metadata: { name: `s${i}` }, data });
      const text = await response.text();
      return response.ok ? 'created' : text;
    };
    const results = await Promise.all(Array.from({ length: SECRETS }, create));
    expect(new Set(results)).toEqual(new Set(['created']));
    const event = await watch.body?.getReader().read();
    expect(Buffer.from(event?.value ?? []).toString()).toMatch(/^\{"type":"ADDED"/);
    const stale = { metadata: { name: 's0', resourceVersion: '2' } };
    expect((await first.send('PUT', `${path}/s0`, stale)).status).toBe(409);
    expect((await first.send('DELETE', `${path}/s0`)).status).toBe(200);
    await first.stop();

    // A new process has nothing in its cache.
    const second = await startApiServer(endpoints);
    const { items } = (await (await second.send('GET', path)).json()) as {
      items: { data: object }[];
    };
    expect(items.map((item) => item.data)).toEqual(Array(SECRETS - 1).fill(data));
    await second.stop();
  },
);
