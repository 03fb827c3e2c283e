import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { bundledDeployment } from '../support/deployment.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { eventually } from './cluster.ts';

/** Puts a value, and gives up after `ms` unless it is zero. */
const CALLER = `export default {
  async fetch(request, { ETCD }) {
    const { searchParams } = new URL(request.url);
    const [ms, size] = ['ms', 'size'].map((name) => Number(searchParams.get(name)));
    const body = JSON.stringify({ key: btoa('k'), value: 'A'.repeat(size) });
    const headers = { 'content-length': String(body.length) };
    const signal = ms > 0 ? AbortSignal.timeout(ms) : undefined;
    const put = ETCD.fetch('http://etcd/v3/kv/put', { method: 'POST', body, headers, signal });
    return put.catch((error) => new Response(String(error), { status: 499 }));
  },
};`;

it('a gateway gives back the room that canceled requests held', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'edgetcd-'));
  const entry = fileURLToPath(new URL('slow_member_worker.ts', import.meta.url));
  const deployment = await bundledDeployment('edgetcd', entry);
  const { compatibilityDate } = deployment;
  const caller = { name: 'caller', modules: true, script: CALLER, compatibilityDate };
  const workers = [{ ...caller, serviceBindings: { ETCD: 'edgetcd' } }, deployment];
  const options = { workers, resourcePersistencePath: directory };
  const miniflare = launchMiniflare(options as never);
  const { origin } = await miniflare.ready;
  const put = async (size: number, ms = 0) =>
    (await fetch(`${origin}/?size=${size}&ms=${ms}`)).status;
  try {
    await eventually('writable', 20_000, async () => (await put(8)) === 200);
    const canceled: number[] = [];
    for (let ms = 3; ms < 15; ms++) canceled.push(await put(1_200_000, ms));
    expect(canceled).toContain(499);
    expect(await put(200_000)).toBe(200);
  } finally {
    await miniflare.dispose();
    rmSync(directory, { recursive: true, force: true });
  }
});
