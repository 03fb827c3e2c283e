// The entry around the starter's own module. Each path is the first request of some isolate.
import gateway from 'edgetcd';
import { Etcd } from 'edgetcd/client';
import app from './index.ts';

export * from './index.ts';

const header = { cluster_id: '1', member_id: '1', revision: '2', raft_term: '1' };
const kvs = [{ key: 'YQ==', value: 'Yg==', mod_revision: '2' }];
const body = JSON.stringify({ header, value: '1', token: 'a.1', kvs });
const reply = { status: 200, headers: {}, body, leader: 'm1', retry: false, featureLevel: 7 };
const answer = async () => reply;
const cluster = async () => ({ outcome: 'described', description: {} });
/** A member that takes no time, so that all time is the gateway's. */
const MEMBER = { getByName: () => ({ call: answer, v2: answer, inspect: answer, cluster }) };

async function logIn(env) {
  const auth = { username: 'root', password: 'secret' };
  await new Etcd({ binding: gateway.binding(env), auth }).put('a', 'b');
  return new Response();
}

export default {
  async fetch(request, env, context) {
    const { pathname } = new URL(request.url);
    if (pathname === '/connect') return new Response();
    if (pathname === '/member') return app.fetch(request, env, context);
    const own = { ...env, MEMBER };
    if (pathname === '/page') return app.fetch(request, own, context);
    return pathname === '/login' ? logIn(own) : gateway.fetch(request, own, context);
  },
};
