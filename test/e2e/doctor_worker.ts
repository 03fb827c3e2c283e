import { createGateway, type Env, EtcdMember as Member } from '../../src/index.ts';

const lost = new Set<string>();

/** A member that the platform cannot start again once it is lost. */
export class EtcdMember extends Member {
  constructor(...[ctx, env]: ConstructorParameters<typeof Member>) {
    if (lost.has(ctx.id.name ?? '')) throw new Error('lost');
    super(ctx, env);
  }

  lose(): void {
    lost.add(this.ctx.id.name ?? '');
    this.ctx.abort('lost');
  }
}

const gateway = createGateway();

export default {
  async fetch(request: Request, env: Env, context: ExecutionContext): Promise<Response> {
    if (!request.url.endsWith('/lose-two')) return gateway.fetch(request, env, context);
    const members = ['m2', 'm3'].map((name) => env.MEMBER.getByName(`edgetcd/${name}`));
    await Promise.allSettled(members.map((member) => (member as unknown as EtcdMember).lose()));
    return new Response();
  },
};
