import { CONTINENTS } from '../../api/placement/round_trips.ts';
import { delayBody } from './delivery.ts';
import { LocalPlatform } from './local_platform.ts';
import { OutputGate } from './output_gate.ts';

/** The exports of a Worker with a cluster. */
type WorkerModule = Pick<typeof import('../../worker.ts'), 'default' | 'EtcdMember'>;
type Member = InstanceType<WorkerModule['EtcdMember']>;
type MemberEnv = ConstructorParameters<WorkerModule['EtcdMember']>[1];

/** Names the continent of a client, like the header that Cloudflare can add to requests. */
const CONTINENT_HEADER = 'cf-ipcontinent';

/**
 * The Worker under the conditions of the platform: the gateway runs near its client, each member at
 * its location, and what one sends to the other takes the time of the way. The Worker itself is
 * unchanged, and gets another `ctx` and `env`.
 */
export function withConditions(worker: WorkerModule): WorkerModule {
  let known: LocalPlatform | null = null;
  const platformOf = (env: object): LocalPlatform => {
    known ??= new LocalPlatform(env as ConstructorParameters<typeof LocalPlatform>[0]);
    return known;
  };

  const serve: WorkerModule['default']['fetch'] = async (request, env, context) => {
    const platform = platformOf(env);
    const given = request.headers.get(CONTINENT_HEADER) ?? platform.conditions.client;
    const continent = CONTINENTS.find((each) => each === given);
    if (continent === undefined) {
      const text = `${CONTINENT_HEADER} must be one of ${CONTINENTS.join(', ')}\n`;
      return new Response(text, { status: 400 });
    }
    setContinent(request, continent);
    return worker.default.fetch(request, platform.gatewayEnv(env, continent), context);
  };

  class EtcdMember extends worker.EtcdMember {
    readonly #gate: OutputGate;

    constructor(ctx: DurableObjectState, env: MemberEnv) {
      const platform = platformOf(env);
      const gate = new OutputGate(platform.conditions.syncMs);
      gate.guard(ctx);
      super(ctx, platform.memberEnv(env, ctx.id.name ?? '', gate));
      this.#gate = gate;
      platform.crashLater(ctx);
    }

    override async call(...args: Parameters<Member['call']>) {
      return this.#gate.hold(await super.call(...args));
    }

    override async v2(...args: Parameters<Member['v2']>) {
      return this.#gate.hold(await super.v2(...args));
    }

    override async inspect(...args: Parameters<Member['inspect']>) {
      return this.#gate.hold(await super.inspect(...args));
    }

    override async raft(...args: Parameters<Member['raft']>) {
      return this.#gate.hold(await super.raft(...args));
    }

    override async fetch(request: Request): Promise<Response> {
      const response = await this.#gate.guardPairs(() => super.fetch(request));
      const { body } = response;
      const delay = () => ({ durable: this.#gate.durable, ms: 0 });
      return this.#gate.hold(
        body === null ? response : new Response(delayBody(body, delay), response),
      );
    }
  }

  return { default: { ...worker.default, fetch: serve }, EtcdMember };
}

/** Not a new Request, which would lose the signal that the client has disconnected. */
function setContinent(request: Request, continent: string): void {
  // The local runtime's coordinates would count before the continent.
  const value = { ...request.cf, continent, latitude: undefined, longitude: undefined };
  Object.defineProperty(request, 'cf', { value });
}
