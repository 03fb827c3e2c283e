import { abortAllDurableObjects, runInDurableObject } from 'cloudflare:test';
import { env } from 'cloudflare:workers';
import { beforeAll, expect, it } from 'vitest';
import { allowErrors } from '../support/error_logs.ts';
import { base64, post, put, readValue, until, untilWritable } from './client.ts';

/** One sequence of changes to one cluster: every test depends on the previous ones. */
beforeAll(async () => {
  for (const member of ['m1', 'm2', 'm3']) await untilWritable(member);
});

interface Member {
  readonly ID: string;
  readonly name?: string;
  readonly peerURLs: readonly string[];
  readonly isLearner?: boolean;
}

async function members(endpoint?: string): Promise<readonly Member[]> {
  const { json } = await post('/v3/cluster/member/list', { linearizable: true }, endpoint);
  return (json['members'] ?? []) as readonly Member[];
}

async function idAt(url: string): Promise<string> {
  const found = (await members()).find(({ peerURLs }) => peerURLs.includes(url));
  if (!found) throw new Error(`nobody is at ${url}`);
  return found.ID;
}

async function leaderName(): Promise<string> {
  const { json } = await until(
    () => post('/v3/maintenance/status', {}),
    ({ json: status }) => status['leader'] !== undefined,
  );
  const leader = (await members()).find(({ ID }) => ID === json['leader']);
  return leader?.name ?? '';
}

/** Sends the change once the cluster is healthy after the last change. */
function change(path: string, body: object) {
  return until(
    () => post(`/v3/cluster/member/${path}`, body),
    ({ text }) => !/unhealthy|leader|timed out/.test(text),
  );
}

it('rejects an unknown member name', async () => {
  expect((await post('/v3/kv/range', { key: 'YQ==' }, 'm4')).status).toBe(404);
});

it.each(['m1', 'm2', 'm3'])('rejects a member outside the deployment at %s', async (endpoint) => {
  const elsewhere = { peerURLs: ['http://127.0.0.1:2380'], isLearner: true };
  const { status, json } = await post('/v3/cluster/member/add', elsewhere, endpoint);
  expect([status, json['code']]).toEqual([400, 3]);
  expect(json['message']).toMatch(/^edgetcd: .* has to be do:\/\/NAME$/);
  expect(await members()).toHaveLength(3);
});

it('adds a learner by name and location, which catches up and serves serializable reads', async () => {
  await put('before', 'm4');
  const url = 'do://m4?location=weur';
  const added = await change('add', { peerURLs: [url], isLearner: true });
  expect(added.status).toBe(200);
  const again = await change('add', { peerURLs: [url], isLearner: true });
  // The id stays the same within a second, as in etcd.
  expect(again.json['message']).toMatch(/^etcdserver: (Peer URLs|member ID) already exists?$/);
  const second = await change('add', { peerURLs: ['do://m5'], isLearner: true });
  expect(second.json['message']).toBe('etcdserver: too many learner members in cluster');

  const read = { key: base64('before'), serializable: true };
  const found = await until(
    () => post('/v3/kv/range', read, 'm4'),
    ({ json }) => json['count'] === '1',
  );
  expect(found.status).toBe(200);
  for (const [path, body] of [
    ['/v3/kv/range', { key: base64('before') }],
    ['/v3/kv/put', { key: base64('at'), value: '' }],
    ['/v3/cluster/member/list', {}],
    ['/v3/watch', { create_request: { key: base64('at') } }],
  ] as const) {
    const refused = await post(path, body, 'm4');
    expect(refused.text).toContain('rpc not supported for learner');
  }
  const { json: status } = await post('/v3/maintenance/status', {}, 'm4');
  expect(status['isLearner']).toBe(true);
});

it('promotes the learner to a full member', async () => {
  const ID = await idAt('do://m4?location=weur');
  const promoted = await until(
    () => change('promote', { ID }),
    ({ text }) => !text.includes('in sync'),
  );
  expect(promoted.status).toBe(200);
  const twice = await change('promote', { ID });
  expect(twice.json['message']).toBe('etcdserver: can only promote a learner member');
  await untilWritable('m4');
  expect((await put('by', 'm4', 'm4')).status).toBe(200);
  expect(await readValue('by', 'm1')).toBe('m4');
  expect((await members()).map(({ name }) => name).sort()).toEqual(['m1', 'm2', 'm3', 'm4']);
});

it('elects another leader after removing the leader, which stays removed', async () => {
  allowErrors(/permanently removed/);
  const leader = await leaderName();
  const removed = (await members()).find(({ name }) => name === leader);
  const { status } = await change('remove', { ID: removed?.ID });
  expect(status).toBe(200);
  await untilWritable();
  expect((await members()).map(({ name }) => name)).not.toContain(leader);
  const reason = 'the member has been permanently removed from the cluster';
  const refusal = async () => {
    const stub = env.MEMBER.getByName(`edgetcd/${leader}`);
    const context = { token: null, timeoutMs: null, requireLeader: false };
    return (await stub.call('/v3/kv/range', '{"key":"YQ==","serializable":true}', context)).body;
  };
  await until(refusal, (body) => body.includes(reason));
  await abortAllDurableObjects();
  await until(refusal, (body) => body.includes(reason));
  await untilWritable();
  const { json } = await change('remove', { ID: removed?.ID });
  expect(json['message']).toBe('etcdserver: member not found');
  expect(await readValue('by')).toBe('m4');
});

/** Adds an object of this deployment, and waits until it serves as the new member. */
async function addAgain(name: string, formerId: string, isLearner = false): Promise<string> {
  // A member that is removed and added again within a second would get the same id, as in etcd.
  const added = await until(
    () => change('add', { peerURLs: [`do://${name}`], isLearner }),
    ({ text }) => !text.includes('member ID already exist'),
  );
  expect(added.status).toBe(200);
  const { ID } = added.json['member'] as Member;
  expect(ID).not.toBe(formerId);
  const read = { key: base64('by'), serializable: true };
  await until(
    () => post('/v3/kv/range', read, name),
    ({ json }) => (json['header'] as { member_id?: string })?.member_id === ID && 'kvs' in json,
  );
  return ID;
}

it('adds a removed member again with an empty database', async () => {
  allowErrors(/permanently removed/);
  const present = new Set((await members()).map(({ name }) => name));
  const name = ['m1', 'm2', 'm3'].find((each) => !present.has(each)) ?? '';
  const learner = await addAgain(name, '', true);
  expect((await change('remove', { ID: learner })).status).toBe(200);
  const voter = await addAgain(name, learner);
  await untilWritable(name);
  // The member never learns of its removal: it does not run at that time, and is added again at
  // once.
  const other = (await members()).find((each) => each.name !== name && each.name !== 'm4');
  await untilWritable(other?.name);
  expect((await change('remove', { ID: voter })).status).toBe(200);
  await abortAllDurableObjects();
  await addAgain(name, voter);
  await untilWritable(name);
  expect(await readValue('by', name)).toBe('m4');
  await abortAllDurableObjects();
  await untilWritable(name);
});

it('a member that lost its database returns as a new one', async () => {
  allowErrors(/has lost its data/, /permanently removed/);
  const [lost] = (await members()).filter(({ name }) => name !== 'm4');
  const { name = '', ID = '' } = lost ?? {};
  const stub = env.MEMBER.getByName(`edgetcd/${name}`);
  await runInDurableObject(stub, async (_, { storage }) => {
    await storage.deleteAlarm();
    await storage.deleteAll();
  });
  await abortAllDurableObjects();
  await untilWritable();
  expect((await change('remove', { ID })).status).toBe(200);
  const added = await change('add', { peerURLs: [`do://${name}`] });
  expect(added.status).toBe(200);
  expect(await idAt(`do://${name}`)).not.toBe(ID);
  await untilWritable(name);
  expect(await readValue('by', name)).toBe('m4');
});

it('all members have the same hash', async () => {
  await untilWritable();
  const names = (await members()).map(({ name = '' }) => name);
  const hashes = async () => {
    const all = await Promise.all(names.map((name) => post('/v3/maintenance/hashkv', {}, name)));
    return new Set(all.map(({ json }) => `${json['hash']} ${json['hash_revision']}`)).size;
  };
  expect(await until(hashes, (different) => different === 1)).toBe(1);
});
