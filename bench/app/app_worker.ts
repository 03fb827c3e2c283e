import { Etcd } from '../../src/client/index.ts';
import gateway, { EtcdMember as Member } from '../../src/worker.ts';
import { compactAll } from '../cold/view_list.ts';
import { LOADS, type Visit } from './loads.ts';
import { withSkippedTime } from './skipped_time.ts';

/** A bare workerd has no R2. A backup never reads the content of an earlier one. */
const backups = new Map<string, object>();
const BACKUPS = {
  list: async ({ prefix = '' }) => ({
    objects: [...backups].flatMap(([key, rest]) =>
      key.startsWith(prefix) ? { key, ...rest } : [],
    ),
  }),
  put: async (key: string, { length: size }: Uint8Array, options: object) =>
    void backups.set(key, { size, ...options }),
  delete: async (keys: readonly string[]) => keys.map((key) => backups.delete(key)),
} as unknown as R2Bucket;

class MemberWithBucket extends Member {
  constructor(...[ctx, env]: ConstructorParameters<typeof Member>) {
    super(ctx, { ...env, BACKUPS });
  }
}

/** An app with an embedded cluster, which creates a client for each request. */
const fetch: typeof gateway.fetch = async (request, env, given) => {
  const { load, i } = await request.json<Visit>();
  const context = given as ExecutionContext;
  const etcd = new Etcd({ binding: gateway.binding(env, { role: 'root', request, context }) });
  await (load === undefined ? compactAll(etcd) : LOADS[load].edgetcd(etcd, i));
  return new Response();
};

const { default: worker, EtcdMember } = withSkippedTime({
  default: { ...gateway, fetch },
  EtcdMember: MemberWithBucket,
});

export { EtcdMember, worker as default };
