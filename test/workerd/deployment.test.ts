import { env } from 'cloudflare:workers';
import { describe, expect, it } from 'vitest';
import { decodeReply, encodeFrame } from '../../src/server/transport/frame.ts';
import worker from '../../src/worker.ts';
import { type Answer, answerOf, until } from './client.ts';

type Vars = Readonly<Record<string, string>>;

/** Sends a request to the same Worker in a deployment with other variables. */
function send(vars: Vars, path: string, init: RequestInit = {}): Promise<Answer> {
  const request = new Request(`http://edge.example${path}`, init);
  return answerOf(worker.fetch(request, { ...env, ...vars }));
}

const PUT = { method: 'POST', body: '{"key":"YQ=="}' };

describe('a deployment without a decision about authentication', () => {
  it('serves metrics without a token only if the value is exactly "yes"', async () => {
    for (const word of ['', 'true', '1', 'YES', ' yes']) {
      const { status, json } = await send({ ALLOW_NONE_AUTHENTICATION: word }, '/metrics');
      expect([status, json['code']]).toEqual([503, 14]);
      expect(json['message']).toMatch(/EDGETCD_METRICS_TOKEN/);
    }
  });
});

const NOT_ADDED = 'waiting to be added: no member of the cluster has the peer URL do://m9';

describe('a deployment with invalid settings', () => {
  it('names the invalid setting', async () => {
    const { status, json } = await send({ ETCD_INITIAL_CLUSTER: 'nonsense' }, '/v3/kv/put', PUT);
    expect(status).toBeGreaterThanOrEqual(500);
    expect(json['message']).toBe('ETCD_INITIAL_CLUSTER: "nonsense" is not name=value');
  });

  it('reports why a member cannot start', async () => {
    // The gateway's list names an object that is no member, and the request insists on it.
    const vars = { ETCD_INITIAL_CLUSTER: 'm9=do://m9' };
    const init = { ...PUT, headers: { 'x-etcd-endpoint': 'm9' } };
    const { status, json } = await send(vars, '/v3/kv/put', init);
    const message =
      'etcdserver: this object has no data, and the cluster has begun with other members';
    expect([status, json]).toEqual([503, { error: message, code: 14, message }]);
    await until(
      () => send(vars, '/v3/kv/put', PUT),
      (reply) => reply.status === 200,
    );
  });

  it('tells peers why a member cannot start', async () => {
    const sender = { clusterId: 'c', memberId: 'a', databaseId: 'd' };
    const frame = encodeFrame({ sender, body: { kind: 'messages', messages: [] } });
    const member = env.MEMBER.getByName('edgetcd/m9');
    const { status, reason } = await until(
      async () =>
        decodeReply(new Uint8Array(await member.raft(frame.slice().buffer as ArrayBuffer))),
      (reply) => reply.reason === NOT_ADDED,
    );
    expect([status, reason]).toEqual(['starting', NOT_ADDED]);
  });
});

describe('the peer route, from outside', () => {
  const secret = 'a secret of members';
  const member = { ETCD_NAME: 'm1', PEER_SECRET: secret };
  const bearer = (text: string) => ({ authorization: `Bearer ${text}` });

  it.each(['GET', 'POST'])('does not exist without a secret: %s', async (method) => {
    const { status } = await send({}, '/raft', { method, headers: bearer('') });
    expect(status).toBe(404);
  });

  it.each([
    ['a request without a secret', {}, 401],
    ['a wrong secret', bearer('guessed'), 403],
    ['a prefix of the secret', bearer(secret.slice(0, -1)), 403],
    ['an empty secret', bearer(''), 401],
  ])('rejects %s', async (_, headers, status) => {
    const body = new Uint8Array(8);
    expect((await send(member, '/raft', { method: 'POST', headers, body })).status).toBe(status);
    const upgrade = { headers: { ...headers, upgrade: 'websocket' } };
    expect((await send(member, '/raft', upgrade)).status).toBe(status);
  });
});
