import { createGateway, type Env } from 'edgetcd';
import { Etcd } from 'edgetcd/client';
import { countVisit } from './visits.ts';

// The platform creates the members of the cluster from this class.
export { EtcdMember } from 'edgetcd';

const gateway = createGateway();

export default {
  async fetch(request: Request, env: Env): Promise<Response> {
    const { pathname } = new URL(request.url);
    // The role spares this Worker a login. The cluster stays closed to all other clients.
    const etcd = new Etcd({ binding: gateway.binding(env, { role: 'root' }) });
    return Response.json({ pathname, visits: await countVisit(etcd, pathname) });
  },
};
