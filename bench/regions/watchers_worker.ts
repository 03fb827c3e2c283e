import { replicaOf } from '../../src/shared/api/placement/replicas.ts';
import * as worker from '../../src/worker.ts';
import { type Audience, BENCH_PATH, KEY, noTally } from './watchers_tally.ts';

/**
 * The Worker with its watchers in the same process, because each TCP connection would take one of
 * the machine's file descriptors. Each has a WebSocket of its own, which it opens through the
 * gateway. Locally all objects share an isolate, and so the tally.
 */

type Member = InstanceType<typeof worker.EtcdMember>;
type Env = Parameters<typeof worker.default.fetch>[1];

const tally = noTally();

/** Watchers that connect at the same time. */
const CONCURRENCY = 20;

export class EtcdMember extends worker.EtcdMember {
  override push(...args: Parameters<Member['push']>) {
    tally[this.#isFedByMembers ? 'pushesByLeader' : 'pushesByReplicas']++;
    return super.push(...args);
  }

  override feed(...args: Parameters<Member['feed']>) {
    tally[replicaOf(this.ctx.id.name ?? '') ? 'callsToReplicas' : 'callsToMembers']++;
    return super.feed(...args);
  }

  get #isFedByMembers(): boolean {
    return replicaOf(this.ctx.id.name ?? '')?.number === 0;
  }
}

/** The values of the key count from `next` on. Resolves once the watch is created or lost. */
async function watch(open: () => Promise<Response>, next: number): Promise<void> {
  const { webSocket } = await open();
  if (!webSocket) return void tally.lost++;
  let expected = next;
  webSocket.accept();
  webSocket.send(JSON.stringify({ create_request: { key: btoa(KEY) } }));
  await new Promise<void>((resolve) => {
    webSocket.addEventListener('close', () => resolve(void tally.lost++));
    webSocket.addEventListener('message', ({ data }) => {
      const { result } = JSON.parse(data as string);
      if (!result || result.canceled) tally.lost++;
      else if (result.created) tally.watchers++;
      for (const { kv } of result?.events ?? []) {
        tally[Number(atob(kv.value)) === expected++ ? 'delivered' : 'wrong']++;
      }
      resolve();
    });
  });
}

/** A socket lives as long as its request, so the response has one line and does not end. */
function gather(
  { count, continent, next }: Audience,
  serve: (request: Request) => Promise<Response>,
) {
  const open = () => {
    const request = new Request('http://edge/v3/watch', { headers: { upgrade: 'websocket' } });
    return serve(Object.defineProperty(request, 'cf', { value: { continent } }));
  };
  let left = count;
  const connect = async () => {
    while (left-- > 0) await watch(open, next);
  };
  const start = async (body: ReadableStreamDefaultController) => {
    await Promise.all(Array.from({ length: CONCURRENCY }, connect));
    body.enqueue(new Uint8Array([10]));
  };
  setInterval(() => {}, 60_000);
  return new Response(new ReadableStream({ start }));
}

const fetch = async (request: Request, env: Env, context: ExecutionContext) => {
  if (new URL(request.url).pathname !== BENCH_PATH)
    return worker.default.fetch(request, env, { role: 'root', context });
  if (request.method === 'GET') return Response.json(tally);
  return gather((await request.json()) as Audience, (each) =>
    worker.default.fetch(each, env, { role: 'root' }),
  );
};

export default { ...worker.default, fetch };
