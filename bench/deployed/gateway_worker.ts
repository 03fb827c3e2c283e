import { createGateway } from '../../src/index.ts';
import type { MemberRpc } from '../../src/shared/api/call.ts';

export { EtcdMember } from '../../src/index.ts';

const reply = { status: 200, body: '{}', leader: 'm1', retry: false };
const member = { call: async () => reply } as unknown as MemberRpc;
const env = {
  ALLOW_NONE_AUTHENTICATION: 'yes',
  ETCD_INITIAL_CLUSTER: 'm1=do://m1',
  MEMBER: { getByName: () => member },
};
const gateway = createGateway();

/** The gateway before a member that takes no time, so that all time is the gateway's. */
export default {
  fetch: (request: Request, _: unknown, context: ExecutionContext) =>
    request.method === 'GET' ? new Response() : gateway.fetch(request, env, context),
};
