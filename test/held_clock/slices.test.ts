import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { bundleWorker, workerEntry } from '../../src/node/supervisor/bundle.ts';
import { freePort } from '../../src/node/supervisor/ports.ts';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import type { WorkerdProcess } from '../../src/node/supervisor/workerd.ts';
import { eventually, Workshop } from '../e2e/cluster.ts';
import { isHealthy } from '../e2e/real_etcd.ts';
import { quietBindings } from '../support/deployment.ts';
import { startWithHeldClock } from './runtime.ts';

const KEYS = 200;
const source = (path: string) => JSON.stringify(join(dirname(workerEntry), path));

/** The Worker with a slice for each key, which takes as long as one of a large store. */
const ENTRY = `
import { limits } from ${source('shared/config.ts')};
import { EventReader } from ${source('server/state/mvcc/event.ts')};
import { StateMachine } from ${source('server/state/state_machine.ts')};
export { default, EtcdMember } from ${source('worker.ts')};
Object.assign(limits, { watchReplayRevisionsMax: 1 });
function spin(owner) {
  for (let i = 0; i < 3_000_000; i++) owner.spent = Math.imul(owner.spent ?? 1, 31) ^ i;
}
const { versionsFrom } = EventReader.prototype;
EventReader.prototype.versionsFrom = function (place) {
  spin(this);
  return versionsFrom.call(this, place);
};
const { openHash } = StateMachine.prototype;
StateMachine.prototype.openHash = function (revision) {
  const { next, close } = openHash.call(this, revision);
  let slices = 0;
  return { close, next: () => (spin(this), ++slices < ${KEYS} ? null : next()) };
}`;

const workshop = new Workshop();
let runtime: WorkerdProcess;
let etcd: Etcd;

beforeAll(async () => {
  const entry = join(workshop.dataDir(), 'entry.js');
  writeFileSync(entry, ENTRY);
  const port = await freePort();
  runtime = await startWithHeldClock(port, {
    script: await bundleWorker(entry),
    bindings: {
      ...quietBindings,
      ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3',
      EDGETCD_QUIESCE_AFTER: '0',
    },
    persistPath: workshop.dataDir(),
    onLine: (_, line) => console.log(line),
  });
  await eventually('the members serve', 30_000, () => isHealthy(memberUrl(port)));
  etcd = new Etcd({ endpoints: [memberUrl(port)], timeoutMs: 60_000 });
  await Promise.all(Array.from({ length: KEYS }, (_, i) => etcd.put(`k/${i}`, 'v')));
  await etcd.put('quiet', 'last');
});
afterAll(async () => {
  etcd?.close();
  await runtime?.stop();
  await workshop.clear();
});

async function catchUp(): Promise<void> {
  await using watcher = await etcd.watch().key('quiet').startRevision(1).create();
  await watcher[Symbol.asyncIterator]().next();
}

it.each([
  ['a watch that catches up', catchUp],
  ['the hash of all keys', () => etcd.maintenance.hashKV()],
])('%s at the leader causes no election', async (_, work) => {
  // The gateway sends later calls to the member that has served a write.
  await etcd.put('awake', '');
  const { raftTerm, leader, header } = await etcd.maintenance.status();
  expect(header?.memberId).toBe(leader);
  await work();
  await sleep(500);
  await etcd.put('awake', '');
  expect((await etcd.maintenance.status()).raftTerm).toBe(raftTerm);
});

it('a lease ends after its TTL', async () => {
  await etcd.lease(2, { keepalive: false }).put('leased', '');
  await expect.poll(async () => await etcd.get('leased'), { timeout: 30_000 }).toBeNull();
});
