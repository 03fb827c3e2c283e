import { withConditions } from '../../src/cli/conditions/with_conditions.ts';
import { Etcd } from '../../src/client/index.ts';
import gateway, { EtcdMember as Member } from '../../src/worker.ts';
import { billed } from './billed.ts';
import { compactAll, VIEWS, type ViewName } from './view_list.ts';

/** When the last view ended. */
let viewedMs = 0;

/** An app with an embedded cluster, which creates a client for each view. */
const fetch: typeof gateway.fetch = async (request, env, given) => {
  if (request.url.endsWith('/tail'))
    return Response.json(billed.holds.size > 0 ? null : Math.max(0, billed.releasedMs - viewedMs));
  const query = new URL(request.url).searchParams;
  const context = given as ExecutionContext;
  const etcd = new Etcd({ binding: gateway.binding(env, { role: 'root', request, context }) });
  await VIEWS[query.get('view') as ViewName](etcd, `${env.ETCD_ROOT_PASSWORD}`);
  if (query.has('compact')) await compactAll(etcd);
  viewedMs = Date.now();
  return new Response();
};

const { default: worker, EtcdMember } = withConditions({
  default: { ...gateway, fetch },
  EtcdMember: Member,
});

export { EtcdMember, worker as default };
