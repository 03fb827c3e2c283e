import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { SignJWT } from 'jose';
import { freePort, HOST } from '../../src/node/supervisor/ports.ts';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import { startWorkerd } from '../../src/node/supervisor/workerd.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { pause } from '../../src/shared/lib/timers.ts';
import { encodedValue, putPath } from '../requests.ts';
import { median } from '../summary.ts';
import { fixed, renderRows } from '../table.ts';
import { type Bundle, buildPackage, bundleStarter, root } from './starter_bundle.ts';

/** The runtime still works for a moment after a response. */
const SETTLE_MS = 30;
const KEY = 'the key of the tokens for one cluster';

const VARIABLES = {
  ALLOW_NONE_AUTHENTICATION: 'yes',
  EDGETCD_CLUSTERS: 'on',
  EDGETCD_CLUSTER_KEY: KEY,
  ETCD_INITIAL_CLUSTER: 'm1=do://m1',
};

const EMPTY_WORKER = `export class EtcdMember {}
export default { fetch: async (request) => (await request.text(), new Response()) };`;

type Probe = readonly [path: string, init?: RequestInit];

const post = (body: BodyInit, headers = {}): RequestInit => ({ method: 'POST', body, headers });
const put = (bytes: number) => JSON.stringify({ key: 'YQ==', value: encodedValue(bytes) });
const token = await new SignJWT({ cluster: 'a', role: 'root' })
  .setProtectedHeader({ alg: 'HS256' })
  .setExpirationTime('1d')
  .sign(utf8(KEY));

/** The requests to one isolate. The last one is measured. */
const REQUESTS: Readonly<Record<string, readonly Probe[]>> = {
  "first: the starter's page": [['/page']],
  'first: a login and a put, by the client': [['/login']],
  'first: a put': [[putPath, post(put(256))]],
  'first: a put of text fields': [[putPath, post('{"key_utf8":"a","value_utf8":"b"}')]],
  'first: a get at /v3/keys': [['/v3/keys/a']],
  'first: a put with a signed token': [
    [`/clusters/a${putPath}`, post(put(256), { authorization: token })],
  ],
  'first: a put by Connect': [
    ['/etcdserverpb.KV/Put', post('\n\x01a', { 'content-type': 'application/proto' })],
  ],
  'first: a get of v2': [['/v2/keys/a']],
  'first: /openapi.json': [['/openapi.json']],
  'second: a put of 1.5 MB': [
    [putPath, post(put(256))],
    [putPath, post(put(1_500_000))],
  ],
};
const FOUNDING: readonly Probe[] = [['/page'], ['/member']];

/**
 * The CPU time of new isolates of the starter, beyond that of a Worker which only reads the body.
 * @param against another checkout that runs beside this one; null: none
 */
export async function measureGatewayTime(against: string | null, rounds: number): Promise<string> {
  if (!existsSync('/proc/self/schedstat')) return "Only Linux reports the gateway's CPU time.";
  for (const checkout of [root, ...(against ? [resolve(against)] : [])]) buildPackage(checkout);
  const settings = /^(find_additional_modules|base_dir|rules) .*\n/gm;
  const subjects: Readonly<Record<string, Bundle>> = {
    'empty Worker': { script: EMPTY_WORKER, modules: {} },
    modules: bundleStarter(root),
    'one file': bundleStarter(root, (toml) => toml.replace(settings, '')),
    ...(against && { rival: bundleStarter(resolve(against)) }),
  };
  const samples = new Map<string, number[][]>();
  for (let round = 0; round < rounds; round++) {
    for (const [name, probes] of [['', FOUNDING] as const, ...Object.entries(REQUESTS)]) {
      for (const [i, bundle] of Object.values(subjects).entries()) {
        const note = (row: string, ms: number) => {
          const columns = samples.get(row) ?? Object.keys(subjects).map((): number[] => []);
          samples.set(row, columns).get(row)?.[i]?.push(ms);
        };
        const [startMs = 0, ...times] = await timesOf(bundle, probes);
        note('the start', startMs);
        if (name !== '') note(name, times.at(-1) ?? 0);
        else note('the start, a page and a new member', startMs + times.reduce((a, b) => a + b));
      }
    }
  }
  const rows = [...samples].map(([name, columns]) => {
    const [empty = 0, ...others] = columns.map((each) => median(each));
    return [
      name,
      fixed(empty, 1),
      ...others.map((ms) => `${ms < empty ? '' : '+'}${fixed(ms - empty, 1)}`),
    ];
  });
  return renderRows([['CPU time in a new isolate, ms', ...Object.keys(subjects)], ...rows]);
}

/** @returns the time of the start, and of each request */
async function timesOf(bundle: Bundle, probes: readonly Probe[]): Promise<number[]> {
  const port = await freePort();
  const persistPath = mkdtempSync(join(tmpdir(), 'edgetcd-bench-'));
  const spec = { bindings: VARIABLES, persistPath, listeners: [{ host: HOST, port }], v8Flags: [] };
  const workerd = await startWorkerd({ ...bundle, ...spec, onLine: () => {} });
  /** Of the main thread, which runs the Worker. */
  const cpuMs = async () => {
    await pause(SETTLE_MS);
    return Number.parseInt(readFileSync(`/proc/${workerd.pid}/schedstat`, 'utf8'), 10) / 1e6;
  };
  try {
    const times = [await cpuMs()];
    await (await fetch(`${memberUrl(port)}/connect`)).text();
    for (const [path, init] of probes) {
      const beforeMs = await cpuMs();
      const response = await fetch(memberUrl(port) + path, init);
      const text = await response.text();
      if (!response.ok) throw new Error(`the gateway refuses ${path}: ${text}`);
      times.push((await cpuMs()) - beforeMs);
    }
    return times;
  } finally {
    await workerd.stop();
    rmSync(persistPath, { recursive: true, force: true });
  }
}
