import { Etcd } from '../../src/client/index.ts';
import { createGateway, type Env, EtcdMember as Member } from '../../src/index.ts';

let calls = 0;

export class EtcdMember extends Member {
  override call(...call: Parameters<Member['call']>): ReturnType<Member['call']> {
    calls++;
    return super.call(...call);
  }

  override batch(...batch: Parameters<Member['batch']>): ReturnType<Member['batch']> {
    calls++;
    return super.batch(...batch);
  }
}

const gateway = createGateway();

/** An app that counts the calls to its members, which share its isolate. */
export default {
  async fetch(request: Request, env: Env & { SELF: Fetcher }, context: ExecutionContext) {
    const [, route, way] = new URL(request.url).pathname.split('/');
    if (route !== 'ten-gets') return gateway.fetch(request, env, context);
    const embedded = gateway.binding(env, way === 'context' ? { context } : {});
    const etcd = new Etcd({ binding: way === 'service' ? env.SELF : embedded });
    const before = calls;
    const values = await Promise.all(Array.from({ length: 10 }, (_, i) => etcd.get(`k${i}`)));
    return Response.json({ values: values.join(''), calls: calls - before });
  },
};
