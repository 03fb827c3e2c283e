import { createGateway, type Env } from 'edgetcd';
import { Etcd } from 'edgetcd/client';
import { countVisit } from './visits.ts';

// The platform creates the members of the cluster from the first class. Other Workers of this
// account can bind the second.
export { EtcdMember, EtcdService } from 'edgetcd';

const gateway = createGateway();

export default {
  async fetch(request: Request, env: Env, context?: ExecutionContext): Promise<Response> {
    const { pathname } = new URL(request.url);
    // The commands and the console. The route is closed until you set EDGETCD_OPERATOR_TOKEN.
    if (pathname.startsWith('/edgetcd/')) return gateway.operate(request, env);
    // The role spares this Worker a login. The cluster stays closed to all other clients.
    // The request says where this Worker runs, so that reads go to a member nearby.
    const etcd = new Etcd({ binding: gateway.binding(env, { role: 'root', request, context }) });
    return Response.json({ pathname, visits: await countVisit(etcd, pathname) });
  },
};
