/**
 * Lets a Worker in the real runtime skip the time in which its objects are evicted. Its clocks run
 * days ahead of the runtime's, so an alarm rings only when the benchmark skips to it.
 */
import { override, replaced } from '../../src/cli/conditions/override.ts';
import { withConditions } from '../../src/cli/conditions/with_conditions.ts';
import { billed } from '../cold/billed.ts';

type WorkerModule = Parameters<typeof withConditions>[0];
type Env = ConstructorParameters<WorkerModule['EtcdMember']>[1];

const DAY_MS = 86_400_000;
const SQL_CLOCK = "unixepoch('subsec')";
const POLL_MS = 10;
const AWAKE_MS_MAX = 30_000;

const realNow = Date.now;
let aheadMs = 2 * DAY_MS;
Date.now = () => realNow() + aheadMs;
/** By the names of the objects. */
const alarms = new Map<string, number>();

/**
 * The Worker under the conditions of the platform, whose responses wait until no object is billed.
 * `/skip` goes to the given time, or to an earlier alarm, which it rings.
 */
export function withSkippedTime(worker: WorkerModule): WorkerModule {
  const { default: app, EtcdMember: Metered } = withConditions(worker);

  class EtcdMember extends Metered {
    readonly #unbilled: DurableObjectStorage;

    constructor(ctx: DurableObjectState, env: Env) {
      const storage = shifted(ctx.storage, ctx.id.name ?? '');
      super(override(ctx, { storage }), env);
      this.#unbilled = storage;
    }

    async ring(): Promise<void> {
      await this.#unbilled.deleteAlarm();
      await this.alarm({ retryCount: 0, isRetry: false, scheduledTime: Date.now() });
    }
  }

  async function skip(untilMs: number, env: Parameters<typeof app.fetch>[1]): Promise<Response> {
    const atMs = Math.min(untilMs, ...alarms.values());
    const [name] = [...alarms].find(([, ms]) => ms === atMs) ?? [];
    aheadMs += Math.max(0, atMs - Date.now());
    if (name !== undefined) await (env.MEMBER.getByName(name) as unknown as EtcdMember).ring();
    return Response.json({ hasRung: name !== undefined, alarms: alarms.size });
  }

  const fetch: typeof app.fetch = async (request, env, context) => {
    const response = request.url.endsWith('/skip')
      ? await skip((await request.json<{ untilMs: number }>()).untilMs, env)
      : await app.fetch(request, env, context);
    for (const endMs = Date.now() + AWAKE_MS_MAX; billed.holds.size > 0; ) {
      if (Date.now() > endMs) return new Response('the cluster stays awake', { status: 500 });
      await scheduler.wait(POLL_MS);
    }
    return response;
  };
  return { default: { ...app, fetch }, EtcdMember };
}

function shifted(storage: DurableObjectStorage, name: string): DurableObjectStorage {
  const { sql } = storage;
  const exec = (query: string, ...values: unknown[]) =>
    query.endsWith(SQL_CLOCK)
      ? sql.exec(`${query} + ?`, aheadMs / 1_000)
      : sql.exec(query, ...values);
  return replaced(storage, {
    sql: replaced(sql, { exec }),
    setAlarm: (atMs: number) => {
      alarms.set(name, atMs);
      return storage.setAlarm(atMs);
    },
    deleteAlarm: () => {
      alarms.delete(name);
      return storage.deleteAlarm();
    },
  });
}
