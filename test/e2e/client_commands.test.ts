import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { DIFFERENT, ONLY_OURS, READING, SAME } from './client_command_lines.ts';
import { freeFirstPort, Workshop } from './cluster.ts';
import { runEdgetcd } from './edgetcd.ts';
import { Etcdctl, hasEtcdctl, type Ran } from './etcdctl.ts';
import { plain } from './etcdctl_pair.ts';
import { freePorts, RealEtcd, skipNote, withoutEtcd } from './real_etcd.ts';

/**
 * Runs etcdctl against an etcd, and the same command lines with `edgetcd` in its place against
 * another etcd and against one of our clusters.
 */

const workshop = new Workshop();
let etcdctl: Etcdctl;
/** The endpoints at which our program runs. */
const endpoints: string[] = [];

beforeAll(async () => {
  if (withoutEtcd !== null || !hasEtcdctl) return;
  const ports = await freePorts(4, 28_100);
  const etcds = [0, 2].map((i) => {
    const pair = [must(ports[i], 'a port'), must(ports[i + 1], 'a port')] as const;
    const peer = `http://127.0.0.1:${pair[1]}`;
    return new RealEtcd(workshop, 'm1', pair, ['--initial-cluster', `m1=${peer}`]);
  });
  const port = await freeFirstPort(1);
  const cluster = workshop.launch({ dataDir: workshop.dataDir(), port, size: 1 });
  await Promise.all([cluster, ...etcds.map((etcd) => etcd.ready())]);
  const [first, second] = etcds.map(({ clientUrl }) => clientUrl);
  etcdctl = new Etcdctl([must(first, 'an etcd')]);
  endpoints.push(must(second, 'an etcd'), ...(await cluster).endpoints);
}, 60_000);

afterAll(() => workshop.clear());

/** What a script sees, without the log of etcdctl's connections. */
function seen({ code, output, errors }: Ran): object {
  const messages = errors.replace(/^\{"level":.*\n/gm, '');
  return { code, output: plain(output), errors: plain(messages) };
}

function argumentsOf(line: string): string[] {
  return line.split(' ').map((word) => (word === "''" ? '' : word));
}

describe.skipIf(withoutEtcd !== null || !hasEtcdctl)(`edgetcd and etcdctl${skipNote}`, () => {
  it('give the same output, messages and exit codes', async () => {
    const wrong: object[] = [];
    for (const [line, input = ''] of SAME) {
      const args = argumentsOf(line);
      const [wanted, ...found] = await Promise.all([
        etcdctl.run(args, input),
        ...endpoints.map((endpoint) => runEdgetcd(endpoint, args, { input })),
      ]);
      for (const [at, ran] of found.entries()) {
        if (at === 0 && ONLY_OURS.test(line)) continue;
        const [ours, theirs] = [seen(ran), seen(wanted)];
        if (!isDeepStrictEqual(ours, theirs)) wrong.push({ line, at, ours, theirs });
      }
    }
    expect(wrong).toEqual([]);
  });

  it('differ only where it is on purpose', async () => {
    await etcdctl.say('put', 'a', '1');
    for (const endpoint of endpoints) await runEdgetcd(endpoint, ['put', 'a', '1']);
    const [unused] = await freePorts(1, 28_200);
    for (const { line, input = '', ours } of DIFFERENT) {
      const args = argumentsOf(line.replace('UNUSED', `127.0.0.1:${unused}`));
      const theirs = await etcdctl.run(args, input);
      for (const endpoint of endpoints) {
        const ran = await runEdgetcd(endpoint, args, { input });
        expect({ line, ...seen(ran) }).not.toEqual({ line, ...seen(theirs) });
        expect({ line, ...ran }).toMatchObject({ line, ...ours });
      }
    }
  });

  it('give the same bytes with -w protobuf', async () => {
    for (const endpoint of endpoints) {
      const theirs = new Etcdctl([endpoint]);
      await theirs.run(['put', 'a'], 'é\0\n');
      await theirs.run(['role', 'add', 'reader']);
      await theirs.run(['role', 'grant-permission', 'reader', 'read', 'a', '--prefix']);
      await theirs.run(['user', 'add', 'ann:x']);
      await theirs.run(['user', 'grant-role', 'ann', 'reader']);
      for (const [line, input = ''] of READING) {
        const args = [...argumentsOf(line), '-w', 'protobuf'];
        const { code, output } = await theirs.run(args, input);
        expect(code).toBe(0);
        const ours = await runEdgetcd(endpoint, args, { input });
        expect({ line, ...ours }).toEqual({ line, code, output, errors: '' });
      }
    }
  });

  it('describe snapshots in the same way', async () => {
    const directory = workshop.dataDir();
    const [etcds, theirs, ours] = ['etcd', 'theirs', 'ours'].map((name) =>
      join(directory, name),
    ) as [string, string, string];
    const [, cluster = ''] = endpoints;
    await etcdctl.say('snapshot', 'save', etcds);
    // The same state in the format of etcd and in ours.
    await new Etcdctl([cluster]).say('snapshot', 'save', theirs);
    await runEdgetcd(cluster, ['snapshot', 'save', ours]);
    expect(readFileSync(ours).subarray(0, 7).toString()).toBe('edgetcd');
    for (const format of ['simple', 'json', 'fields', 'table']) {
      for (const [file, same] of [[etcds], [theirs], [ours, theirs]] as const) {
        const status = (path: string) => ['snapshot', 'status', path, '-w', format];
        const wanted = await etcdctl.run(status(same ?? file));
        expect(wanted).toMatchObject({ code: 0 });
        expect(await runEdgetcd(null, status(file))).toEqual(wanted);
      }
    }
    for (const file of [theirs, ours]) {
      const bytes = readFileSync(file);
      bytes[bytes.length >> 1] = (bytes[bytes.length >> 1] ?? 0) ^ 1;
      writeFileSync(file, bytes);
      const ran = await runEdgetcd(null, ['snapshot', 'status', file]);
      expect(ran).toMatchObject({
        code: 1,
        output: '',
        errors: expect.stringContaining('damaged'),
      });
    }
  });

  it('check perf writes, judges and deletes its keys', async () => {
    for (const endpoint of endpoints) {
      const run = (...flags: string[]) => runEdgetcd(endpoint, ['check', 'perf', ...flags]);
      const { code, output, errors } = await run('--duration', '1s', '--auto-compact');
      expect(errors).toBe('');
      // The verdict depends on the load of the machine.
      const verdict = /Throughput.*\n.*lowest request took .*s\n.*Stddev.*s\n(PASS|FAIL)\n$/;
      expect(verdict.exec(output)?.[1]).toBe(code === 0 ? 'PASS' : 'FAIL');
      expect(output).toMatch(/^Compacting with revision \d+\nCompacted with revision \d+\n/);
      const left = await runEdgetcd(endpoint, ['get', '--prefix', '/etcdctl-check-perf/']);
      expect(left).toMatchObject({ code: 0, output: '' });
      const full = await run('--prefix', 'a');
      expect(full).toMatchObject({ code: 3, errors: expect.stringContaining('"a" has keys') });
    }
  });

  it('report an alarm as bad health, as since etcdctl 3.5', async () => {
    for (const endpoint of endpoints) {
      using etcd = new Etcd({ endpoints: [endpoint] });
      await etcd.call('/v3/maintenance/alarm', { action: 'ACTIVATE', alarm: 'NOSPACE' });
      const ill = await runEdgetcd(endpoint, ['endpoint', 'health']);
      expect(ill).toMatchObject({ code: 1, output: '' });
      expect(ill.errors).toContain(
        'is unhealthy: failed to commit proposal: Active Alarm(s): NOSPACE',
      );
      await etcd.maintenance.disarm('NOSPACE');
      expect(await runEdgetcd(endpoint, ['endpoint', 'health'])).toMatchObject({ code: 0 });
    }
  });
});

it('edgetcd watch --progress-notify prints how far a watch is, as etcdctl 3.5 does', async () => {
  const server = createServer((_, response) => {
    response.setHeader('grpc-metadata-content-type', 'application/grpc');
    response.write('{"result":{"header":{"revision":"4"},"created":true}}\n');
    response.write('{"result":{"header":{"revision":"7"}}}\n');
    response.end('{"result":{"canceled":true,"compact_revision":"9"}}\n');
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const run = (...flags: string[]) => runEdgetcd(url, ['watch', 'a', ...flags]);
  expect(await run('--progress-notify')).toMatchObject({ code: 5, output: 'progress notify: 7\n' });
  expect(await run()).toMatchObject({ code: 5, output: '' });
  server.close();
});
