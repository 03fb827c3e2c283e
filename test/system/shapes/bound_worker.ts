type Gateway = typeof import('../../../src/worker.ts')['default'];

interface Context {
  readonly exports: { EtcdService(options: { props: object }): Fetcher };
}

/** Runs in workerd: the Worker with the owner's route, as an app has it. */
export function withOwnerRoute<Module extends { default: Gateway }>(worker: Module): Module {
  const fetch: Gateway['fetch'] = (request, env, context) =>
    new URL(request.url).pathname.startsWith('/edgetcd/')
      ? worker.default.operate(request, env)
      : worker.default.fetch(request, env, context);
  return { ...worker, default: { ...worker.default, fetch } };
}

/** Runs in workerd: sends `/bound/<role>/…` through a service binding with that role. */
export function withBindings(gateway: Gateway) {
  return {
    fetch(request: Request, env: Parameters<Gateway['fetch']>[1], ctx: ExecutionContext & Context) {
      const [prefix, role] = /\/bound\/([\w-]+)/.exec(request.url) ?? [];
      if (prefix === undefined) return gateway.fetch(request, env, ctx);
      const service = ctx.exports.EtcdService({ props: { role } });
      return service.fetch(request.url.replace(prefix, ''), request);
    },
  };
}
