import { CALLS } from '../../../src/cli/conditions/distant_namespace.ts';
import { RUNTIME_EVENTS } from '../../../src/cli/conditions/object_conditions.ts';
import { override } from '../../../src/cli/conditions/override.ts';

type WorkerModule = Pick<typeof import('../../../src/worker.ts'), 'default' | 'EtcdMember'>;
type Member = InstanceType<WorkerModule['EtcdMember']>;
type Start = ConstructorParameters<WorkerModule['EtcdMember']>;

/** The variables of a version that has the second release. */
export const NEXT_RELEASE = { RELEASE: 'next' } as const;

/** Runs in workerd: two releases as one Worker, so that a deploy of variables changes the code. */
export function withReleases(first: WorkerModule, next: WorkerModule): WorkerModule {
  const releaseOf = (env: object) => (Reflect.get(env, 'RELEASE') === 'next' ? next : first);
  const members = new WeakMap<object, Member>();
  const DurableObject: new (...start: Start) => object = Object.getPrototypeOf(first.EtcdMember);

  class EtcdMember extends DurableObject {
    constructor(...[ctx, env]: Start) {
      super(ctx, env);
      members.set(this, new (releaseOf(env).EtcdMember)(ctx, env));
    }
  }
  for (const name of [...CALLS, 'fetch', ...Object.keys(RUNTIME_EVENTS)]) {
    override(EtcdMember.prototype, {
      [name](this: EtcdMember, ...args: unknown[]) {
        const member = members.get(this) as Member;
        return Reflect.get(member, name).apply(member, args);
      },
    });
  }

  const fetch: WorkerModule['default']['fetch'] = (request, env, context) =>
    releaseOf(env).default.fetch(request, env, context);
  return { default: { ...first.default, fetch }, EtcdMember } as WorkerModule;
}
