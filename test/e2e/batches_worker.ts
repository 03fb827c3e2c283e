import { DurableObject } from 'cloudflare:workers';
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

let shared: Etcd | undefined;

type AppEnv = Env & { SELF: Fetcher; ROOM: DurableObjectNamespace<Room> };

/** All requests and objects of the isolate use one client. */
function addByShared(env: Env, key: string) {
  shared ??= new Etcd({ binding: gateway.binding(env), timeoutMs: 25_000 });
  return shared.update(key, (kv) => Number(kv?.string() ?? 0) + 1);
}

/** An object of the app that registers itself as it starts, in the way that its name says. */
export class Room extends DurableObject<Env> {
  constructor(ctx: DurableObjectState, env: Env) {
    super(ctx, env);
    const [way = ''] = (ctx.id.name ?? '').split('/');
    // The gateway shares no batch of an object, unless the app hides that it is one.
    const context = way === 'shared-batches' ? { waitUntil: ctx.waitUntil.bind(ctx) } : ctx;
    const etcd = new Etcd({ binding: gateway.binding(env, { context }), timeoutMs: 25_000 });
    void ctx.blockConcurrencyWhile(async () => {
      if (way === 'large-values') await etcd.put('large', new Uint8Array(1_400_000));
      if (way === 'updates') await etcd.update(way, (kv) => Number(kv?.string() ?? 0) + 1);
      else if (way === 'shared-client') await addByShared(env, way);
      else await etcd.increment(way);
    });
  }

  open(): void {}
}

async function startRooms(env: AppEnv, way = ''): Promise<Response> {
  await Promise.all(Array.from({ length: 8 }, (_, i) => env.ROOM.getByName(`${way}/${i}`).open()));
  return Response.json({ started: Number(await new Etcd({ binding: env.SELF }).get(way)) });
}

/** An app that counts the calls to its members, which share its isolate. */
export default {
  async fetch(request: Request, env: AppEnv, context: ExecutionContext) {
    const [, route, way] = new URL(request.url).pathname.split('/');
    if (route === 'start-rooms') return startRooms(env, way);
    if (route === 'add') return new Response((await addByShared(env, 'sum'))?.string());
    if (route !== 'ten-gets') return gateway.fetch(request, env, context);
    const embedded = gateway.binding(env, way === 'context' ? { context } : {});
    const etcd = new Etcd({ binding: way === 'service' ? env.SELF : embedded });
    const before = calls;
    const values = await Promise.all(Array.from({ length: 10 }, (_, i) => etcd.get(`k${i}`)));
    return Response.json({ values: values.join(''), calls: calls - before });
  },
};
