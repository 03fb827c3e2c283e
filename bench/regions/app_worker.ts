import { withConditions } from '../../src/cli/conditions/with_conditions.ts';
import { Etcd, type EtcdOptions, type View } from '../../src/client/index.ts';
import { createGateway, type Env, type Gateway, EtcdMember as Member } from '../../src/index.ts';
import { usageLimits } from '../../src/shared/config/prices.ts';

/** Reads for the app to make, each by a client of its own, as each request of an app would. */
export interface Reads {
  /** For each read, the name of the isolate that makes it. */
  readonly isolates: readonly string[];
  /** A key, or with a slash at its end the prefix of a view. */
  readonly key: string;
  /** Each read asks for another key, so that the isolate has no entry for it. */
  readonly isUnique?: boolean;
  /** The app passes the isolate's last view as `previous`. */
  readonly keepsView?: boolean;
  /** The reads do not wait for each other. */
  readonly isConcurrent?: boolean;
  readonly options: Pick<EtcdOptions, 'maxStalenessMs' | 'leased'>;
}

export interface ReadsDone {
  readonly ms: readonly number[];
  readonly sources: readonly (string | null)[];
  /** From all gateways to objects: before these reads, and after them. */
  readonly callsBefore: number;
  readonly calls: number;
}

interface Isolate {
  readonly gateway: Gateway;
  readonly env: Env;
  view?: View;
}

/** A gateway instance stands for an isolate: it shares nothing with the others. */
const gateways = new Map<string, Isolate>();
let calls = 0;
let unique = 0;

function isolateOf(name: string, env: Env): Isolate {
  const known = gateways.get(name);
  if (known) return known;
  const getByName: Env['MEMBER']['getByName'] = (...args) => {
    calls++;
    return env.MEMBER.getByName(...args);
  };
  const isolate = { gateway: createGateway(), env: { ...env, MEMBER: { getByName } } };
  gateways.set(name, isolate);
  return isolate;
}

/** Objects report the usage that they have saved, which may be older than a whole run. */
async function withPresentUsage(scrape: () => Promise<Response>): Promise<Response> {
  const { saveMs } = usageLimits;
  Object.assign(usageLimits, { saveMs: 0 });
  try {
    return await scrape();
  } finally {
    Object.assign(usageLimits, { saveMs });
  }
}

async function serve(request: Request, env: Env, context: ExecutionContext): Promise<Response> {
  const pass = () => isolateOf('', env).gateway.fetch(request, env, { role: 'root', context });
  if (request.url.endsWith('/metrics')) return withPresentUsage(pass);
  if (!request.url.endsWith('/app')) return pass();
  const { isolates, key, isUnique, isConcurrent, keepsView, options } =
    (await request.json()) as Reads;
  const callsBefore = calls;
  const read = async (name: string) => {
    const isolate = isolateOf(name, env);
    const startMs = performance.now();
    const binding = isolate.gateway.binding(isolate.env, { role: 'root', request, context });
    const etcd = new Etcd({ binding, ...options });
    const view = key.endsWith('/') ? await etcd.view(key, { previous: isolate.view }) : null;
    if (view && keepsView) isolate.view = view;
    const { source } = view ?? (await etcd.get(isUnique ? key + unique++ : key).response());
    return { ms: performance.now() - startMs, source };
  };
  const results = isConcurrent ? await Promise.all(isolates.map(read)) : [];
  if (!isConcurrent) for (const name of isolates) results.push(await read(name));
  const ms = results.map((result) => result.ms);
  const sources = results.map(({ source }) => source);
  return Response.json({ ms, sources, callsBefore, calls } satisfies ReadsDone);
}

const answer: typeof serve = (...args) =>
  serve(...args).catch((error: unknown) => new Response(String(error), { status: 500 }));

type Wrapped = Parameters<typeof withConditions>[0];
const wrapped = withConditions({ default: { fetch: answer }, EtcdMember: Member } as Wrapped);
const { default: worker, EtcdMember } = wrapped;

export { EtcdMember, worker as default };
