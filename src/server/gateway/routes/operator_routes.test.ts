import { describe, expect, it } from 'vitest';
import { FakeMembers } from '../../../../test/support/gateway/fake_members.ts';
import type { BackupBucket } from '../../../shared/api/backup/backup.ts';

const TOKEN = { EDGETCD_OPERATOR_TOKEN: 'of the operator' };
const authorization = `Bearer ${TOKEN.EDGETCD_OPERATOR_TOKEN}`;
const ID = '0123456789abcdef'.repeat(2);

describe.each(['/restore', '/backups', '/snapshot'])('%s', (path) => {
  it('is closed without a secret, also in an open deployment', async () => {
    const members = new FakeMembers();
    const response = await members.fetch(path, { headers: { authorization: 'Bearer ' } });
    expect(response.status).toBe(503);
    expect(await response.text()).toMatch(/set the secret EDGETCD_OPERATOR_TOKEN/);
  });

  it('needs the secret', async () => {
    const members = new FakeMembers(TOKEN);
    const status = async (headers: Record<string, string>) =>
      (await members.fetch(path, { headers })).status;
    expect([await status({}), await status({ authorization: 'Bearer other' })]).toEqual([401, 401]);
    expect(members.seen).toEqual([]);
  });
});

describe('/restore', () => {
  const send = (members: FakeMembers, query: string, member?: string, body = '') => {
    const headers = { authorization, ...(member && { 'x-etcd-endpoint': member }) };
    return members.post(`/restore?${query}`, body, headers);
  };

  it('sends a step to the member that the request names', async () => {
    const members = new FakeMembers(TOKEN);
    const plan = '[{"name":"m2","url":"do://m2"}]';
    expect(await (await send(members, `step=stop&id=${ID}`, 'm2', plan)).json()).toMatchObject({
      name: 'm2',
      problem: null,
    });
    // The variables do not list a member that was added later.
    await send(members, `step=cancel&id=${ID}`, 'm9');
    expect(members.seen.map(({ object, body }) => [object, body])).toEqual([
      ['edgetcd/m2', 'stop'],
      ['edgetcd/m9', 'cancel'],
    ]);
  });

  it('reports a member that is not available', async () => {
    const members = new FakeMembers(TOKEN);
    members.behave('m2', () => new Error('lost'));
    const response = await members.fetch('/restore', { headers: { authorization } });
    const statuses = (await response.json()) as { problem: string | null }[];
    expect(statuses.map(({ problem }) => problem)).toEqual([
      null,
      'm2 is not available: lost',
      null,
    ]);
  });

  it.each([
    ['', 'm1', '', 400],
    ['step=install&id=1', 'm1', '', 400],
    [`step=nonsense&id=${ID}`, 'm1', '', 400],
    [`step=stop&id=${ID}`, 'm1', 'no JSON', 400],
    [`step=stop&id=${ID}`, 'm1', '[]', 400],
    [`step=stop&id=${ID}`, 'm1', '[{"name":1,"url":"do://m1"}]', 400],
    [`step=write&id=${ID}&at=x`, 'm1', '', 400],
    [`step=cancel&id=${ID}`, undefined, '', 404],
    [`step=cancel&id=${ID}`, '../m1', '', 404],
  ])('rejects %s to %s with the body "%s"', async (query, member, body, status) => {
    const members = new FakeMembers(TOKEN);
    expect((await send(members, query, member, body)).status).toBe(status);
    expect(members.seen).toEqual([]);
  });

  it('reaches no member of another deployment', async () => {
    const federation = { ETCD_NAME: 'm1', ETCD_INITIAL_CLUSTER: 'm1=https://a.example' };
    const members = new FakeMembers({ ...TOKEN, ...federation });
    expect((await send(members, `step=cancel&id=${ID}`, 'm2')).status).toBe(404);
  });
});

it('/snapshot returns the file of the member that the request names', async () => {
  const members = new FakeMembers(TOKEN);
  members.behave('m3', () => new Error('lost'));
  const get = async (member?: string) => {
    const headers = { authorization, ...(member && { 'x-etcd-endpoint': member }) };
    const response = await members.fetch('/snapshot', { headers });
    return `${response.status} ${(await response.text()).trim()}`;
  };
  expect([await get('m2'), await get('m3'), await get()]).toEqual([
    '200 edgetcd/m2',
    '503 m3 is not available: lost',
    '404 X-Etcd-Endpoint has to name a member of this deployment',
  ]);
});

describe('/backups', () => {
  it('lists the backups of the cluster', async () => {
    const name = 'edgetcd/20261223T183540Z-r123-5f3a9c01.snapshot';
    const list = async () => ({ objects: [{ key: 'edgetcd/notes.txt' }, { key: name }] });
    const BACKUPS = { list } as unknown as BackupBucket;
    const members = new FakeMembers({ ...TOKEN, BACKUPS });
    const response = await members.fetch('/backups', { headers: { authorization } });
    const atMs = Date.parse('2026-12-23T18:35:40Z');
    expect(await response.json()).toEqual({ backups: [{ name, atMs, state: 'r123-5f3a9c01' }] });
  });

  it('says if there is no bucket', async () => {
    const response = await new FakeMembers(TOKEN).fetch('/backups', { headers: { authorization } });
    expect([response.status, await response.text()]).toEqual([
      404,
      'the deployment has no bucket with the binding BACKUPS\n',
    ]);
  });
});

it.each([
  ['', { ALLOW_NONE_AUTHENTICATION: '', ETCD_ROOT_PASSWORD: 'of the operator' }, 503],
  ['/clusters/tenant', { EDGETCD_CLUSTERS: 'open' }, 403],
])('%s/version tries no limits for a stranger', async (path, variables, status) => {
  const members = new FakeMembers(variables);
  expect((await members.fetch(`${path}/version?limits=true`)).status).toBe(status);
  expect(members.asked.filter((object) => object.startsWith('probes/'))).toEqual([]);
});
