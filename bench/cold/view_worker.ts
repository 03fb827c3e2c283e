import { Meter } from '../../src/cli/conditions/meter.ts';
import { withConditions } from '../../src/cli/conditions/with_conditions.ts';
import { Etcd } from '../../src/client/index.ts';
import gateway, { EtcdMember as Member } from '../../src/worker.ts';
import { VIEWS, type ViewName } from './view_list.ts';

/** What keeps objects billed, when the last of it ended, and when the last view did. */
const seen = { holds: new Set<() => void>(), releasedMs: 0, viewedMs: 0 };
const { hold } = Meter.prototype;
Meter.prototype.hold = function () {
  const release = hold.call(this);
  seen.holds.add(release);
  return () => {
    if (seen.holds.delete(release)) seen.releasedMs = Date.now();
    release();
  };
};

/** An app with an embedded cluster, which creates a client for each view. */
const fetch: typeof gateway.fetch = async (request, env, given) => {
  if (request.url.endsWith('/tail'))
    return Response.json(seen.holds.size > 0 ? null : Math.max(0, seen.releasedMs - seen.viewedMs));
  const query = new URL(request.url).searchParams;
  const context = given as ExecutionContext;
  const etcd = new Etcd({ binding: gateway.binding(env, { role: 'root', request, context }) });
  await VIEWS[query.get('view') as ViewName](etcd, `${env.ETCD_ROOT_PASSWORD}`);
  if (query.has('compact')) {
    const { header } = await etcd.call('/v3/maintenance/status', {});
    await etcd.call('/v3/kv/compaction', { revision: header?.revision ?? 0, physical: true });
  }
  seen.viewedMs = Date.now();
  return new Response();
};

const { default: worker, EtcdMember } = withConditions({
  default: { ...gateway, fetch },
  EtcdMember: Member,
});

export { EtcdMember, worker as default };
