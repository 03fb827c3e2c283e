// @module-tag nightly, because the program is a large download.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { freePort } from '../../src/node/supervisor/ports.ts';
import { isInstalled } from '../support/node/installed.ts';
import { program } from '../support/node/program.ts';
import { eventually, freeFirstPort, Workshop } from './cluster.ts';

/** HashiCorp's Vault, with etcd as its storage: by gRPC, through the bridge, to a deployment. */

const PASSWORD = 'a password of root';
const workshop = new Workshop();
afterAll(() => workshop.clear(), 60_000);

async function startDeployment(port: number, dataDir: string) {
  const flags = [`--port=${port}`, '--ip=127.0.0.1', '--inspector-port=0', '--persist-to', dataDir];
  const variable = ['--var', `ETCD_ROOT_PASSWORD:${PASSWORD}`];
  const deployment = workshop.program(process.execPath, [program, 'dev', ...flags, ...variable]);
  await deployment.waitFor(/Ready on/, 90_000);
  await eventually(
    'a leader',
    30_000,
    async () => (await fetch(`http://127.0.0.1:${port}/health`)).ok,
  );
  return deployment;
}

it.skipIf(!isInstalled('vault', 'version'))(
  'Vault keeps its secrets across a restart of the store, and one of its own',
  { timeout: 300_000 },
  async () => {
    const [port, dataDir] = [await freeFirstPort(), workshop.dataDir()];
    const [bridgePort, vaultPort] = [await freePort(), await freePort()];
    const endpoints = `http://127.0.0.1:${port}`;
    const deployment = await startDeployment(port, dataDir);
    const listen = ['--endpoints', endpoints, '--listen', `127.0.0.1:${bridgePort}`];
    await workshop
      .program(process.execPath, [program, 'grpc-proxy', ...listen])
      .waitFor(/gRPC at/, 20_000);

    const config = join(workshop.dataDir(), 'vault.json');
    const etcd = {
      address: `http://127.0.0.1:${bridgePort}`,
      username: 'root',
      password: PASSWORD,
    };
    const tcp = { address: `127.0.0.1:${vaultPort}`, tls_disable: true };
    writeFileSync(
      config,
      JSON.stringify({ storage: { etcd }, listener: { tcp }, disable_mlock: true }),
    );
    const startVault = async () => {
      const vault = workshop.program('vault', ['server', `-config=${config}`]);
      await vault.waitFor(/Vault server started/, 60_000);
      return vault;
    };
    let token = '';
    const call = async (path: string, body?: object) => {
      const init = body && { method: 'POST', body: JSON.stringify(body) };
      const response = await fetch(`http://${tcp.address}/v1/${path}`, {
        ...init,
        headers: { 'x-vault-token': token },
      });
      const text = await response.text();
      expect(response.ok, `${path}: ${text}`).toBe(true);
      return text && JSON.parse(text);
    };

    const vault = await startVault();
    const { keys, root_token } = await call('sys/init', { secret_shares: 1, secret_threshold: 1 });
    token = root_token;
    await call('sys/unseal', { key: keys[0] });
    await call('sys/mounts/secret', { type: 'kv' });
    await call('secret/before', { value: 'one' });

    await deployment.stop();
    await startDeployment(port, dataDir);
    await call('secret/after', { value: 'two' });

    // A new process has nothing in its cache.
    await vault.stop();
    await startVault();
    await call('sys/unseal', { key: keys[0] });
    expect((await call('secret/before')).data).toEqual({ value: 'one' });
    expect((await call('secret/after')).data).toEqual({ value: 'two' });
    using root = new Etcd({ endpoints, auth: { username: 'root', password: PASSWORD } });
    expect(await root.getAll().prefix('/vault/logical/').keys()).toContainEqual(
      expect.stringMatching(/\/after$/),
    );
  },
);
