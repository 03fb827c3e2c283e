import { INVOCATION_HEADER } from '../../shared/api/invocation_header.ts';
import { CONTINENTS } from '../../shared/api/placement/round_trips.ts';
import { ConditionsError, readDeploy, readFault } from './conditions.ts';
import { CALLS } from './distant_namespace.ts';
import { atTheEdge, withEndOfWaitUntil } from './edge.ts';
import { LocalPlatform } from './local_platform.ts';
import { ObjectConditions, RUNTIME_EVENTS } from './object_conditions.ts';
import { override } from './override.ts';

/** The exports of a Worker with a cluster. */
type Exports = typeof import('../../worker.ts');
type WorkerModule = Pick<Exports, 'default' | 'EtcdMember'> & Partial<Exports>;
type Fetch = WorkerModule['default']['fetch'];
type MemberEnv = ConstructorParameters<WorkerModule['EtcdMember']>[1];
type Method = (...args: unknown[]) => Promise<unknown>;

/** Names the continent of a client, like the header that Cloudflare can add to requests. */
const CONTINENT_HEADER = 'cf-ipcontinent';

/** Shows what the platform would bill for each object. */
export const BILL_PATH = '/edgetcd-conditions/bill';

/** Takes a deploy that changes variables. */
export const DEPLOY_PATH = '/edgetcd-conditions/deploy';

/** Takes a stall or an error of one member's storage. */
export const FAULT_PATH = '/edgetcd-conditions/fault';

/**
 * The Worker under the conditions of the platform: the gateway runs near its client, each member at
 * its location, what one sends to the other takes the time of the way, and the platform's limits
 * apply. The Worker itself is unchanged, and gets another `ctx` and `env`.
 */
export function withConditions(worker: WorkerModule): WorkerModule {
  let known: LocalPlatform | null = null;
  const platformOf = (env: object): LocalPlatform => {
    known ??= new LocalPlatform(env as ConstructorParameters<typeof LocalPlatform>[0]);
    return known;
  };

  const serve = nearClient((...args) => worker.default.fetch(...args), platformOf);
  if (worker.EtcdService) placeService(worker.EtcdService, platformOf);

  const objects = new WeakMap<object, ObjectConditions>();

  class EtcdMember extends worker.EtcdMember {
    constructor(ctx: DurableObjectState, env: MemberEnv) {
      const platform = platformOf(env);
      const object = new ObjectConditions(platform, ctx);
      super(ctx, platform.memberEnv(env, object));
      objects.set(this, object);
    }
  }

  const around = (
    name: string,
    run: (object: ObjectConditions, work: () => Promise<never>) => unknown,
  ) => {
    const method: Method | undefined = Reflect.get(worker.EtcdMember.prototype, name);
    if (method === undefined) return;
    override(EtcdMember.prototype, {
      [name](this: EtcdMember, ...args: unknown[]) {
        return run(
          objects.get(this) as ObjectConditions,
          () => method.apply(this, args) as Promise<never>,
        );
      },
    });
  };
  for (const name of CALLS) around(name, (object, work) => object.call(work));
  around('fetch', (object, work) => object.fetch(work));
  for (const kind of Object.keys(RUNTIME_EVENTS) as (keyof typeof RUNTIME_EVENTS)[]) {
    around(kind, (object, work) => object.event(kind, work));
  }

  return { default: { ...worker.default, fetch: serve }, EtcdMember };
}

function nearClient(fetch: Fetch, platformOf: (env: object) => LocalPlatform): Fetch {
  return async (request, env, context) => {
    const platform = platformOf(env);
    if (request.url.endsWith(BILL_PATH)) return Response.json(platform.bills);
    if (request.url.endsWith(DEPLOY_PATH))
      return change(request, 'a deploy', (body) => platform.deploy(readDeploy(body)));
    if (request.url.endsWith(FAULT_PATH))
      return change(request, 'a fault', (body) => platform.inject(readFault(body)));
    const { client, placement } = platform.conditions;
    const given = request.headers.get(CONTINENT_HEADER) ?? client;
    const continent = CONTINENTS.find((each) => each === given);
    if (continent === undefined) {
      const text = `${CONTINENT_HEADER} must be one of ${CONTINENTS.join(', ')}\n`;
      return new Response(text, { status: 400 });
    }
    const arrived = atTheEdge(request, continent, placement);
    const own = platform.gatewayEnv(env, placement ?? continent);
    const callerId = request.headers.get(INVOCATION_HEADER);
    const respond = () => platform.serve(() => fetch(arrived, own, context), callerId);
    return context && 'waitUntil' in context ? withEndOfWaitUntil(context, respond) : respond();
  };
}

/** Changes the class itself, because a module cannot export a subclass only if there is one. */
function placeService(
  { prototype }: Exports['EtcdService'],
  platformOf: (env: object) => LocalPlatform,
): void {
  const { fetch } = prototype;
  const serve = nearClient((request, env, ctx) => fetch.call({ env, ctx }, request), platformOf);
  override(prototype, {
    fetch(this: { env: Parameters<Fetch>[1]; ctx: ExecutionContext }, request: Request) {
      return serve(request, this.env, this.ctx);
    },
  });
}

async function change(request: Request, what: string, make: (body: string) => void) {
  // Any page in the developer's browser can reach this port.
  if (request.method !== 'POST' || request.headers.has('origin'))
    return new Response(`${what} is a POST, and not from a web page\n`, { status: 403 });
  try {
    make(await request.text());
    return new Response(null, { status: 204 });
  } catch (error) {
    if (!(error instanceof ConditionsError)) throw error;
    return new Response(`${error.message}\n`, { status: 400 });
  }
}
