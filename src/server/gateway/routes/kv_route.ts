import { decodeCanonical, encodeBase64 } from '../../../shared/api/base64.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { copiedExpiry } from '../../../shared/api/workers_kv/expiry.ts';
import { movesOf, namespaceOfMove, textOfMove } from '../../../shared/api/workers_kv/moves.ts';
import type { KvSteps, SentWrite } from '../../../shared/api/workers_kv/route.ts';
import { kvCopyLimits, kvLimits, kvMoveLimits } from '../../../shared/config/workers_kv.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { inParallel } from '../../../shared/lib/in_parallel.ts';
import { readAtMost } from '../../../shared/lib/read_at_most.ts';
import { operatorRefusal } from '../calls/metrics_auth.ts';
import { type BodyBounds, readText } from '../http/body.ts';
import { methodResponse, textError } from '../http/responses.ts';
import type { Deployment } from '../members/deployment.ts';
import type { GatewayEnv } from '../options/gateway_config.ts';

type Step = { readonly move?: unknown } & { readonly [K in keyof KvSteps]?: KvSteps[K]['request'] };

/**
 * Gives the operator the namespaces of Workers KV that the deployment has named for a move. The
 * command compares and decides, so the Worker needs no client and little CPU time.
 * @throws EtcdError
 */
export async function answerKv(
  request: Request,
  site: Deployment,
  env: GatewayEnv,
  bounds: BodyBounds,
): Promise<Response> {
  const refused = operatorRefusal(site, request.headers, 'copies of Workers KV');
  if (refused !== null) return refused;
  const moves = movesOf(env);
  if (request.method === 'GET') return json(moves);
  if (request.method !== 'POST')
    return textError(405, 'Method Not Allowed', { Allow: 'GET, POST' });
  const step = parsed(await readText(request, bounds));
  const move = moves.find((each) => textOfMove(each) === step.move);
  if (move === undefined) {
    const reason = `the Worker does not have ${step.move}: finish a copy before you change that`;
    throw new EtcdError(Code.failedPrecondition, `edgetcd: ${reason}`);
  }
  if (step.write && move.variable !== 'EDGETCD_KV_TO') {
    const rule = 'a copy writes only to a namespace that EDGETCD_KV_TO names';
    throw new EtcdError(Code.permissionDenied, `edgetcd: ${rule}`);
  }
  return run(namespaceOfMove(env, move), step).then(json, (error: unknown) => {
    throw new EtcdError(Code.unavailable, `edgetcd: Workers KV has failed: ${messageOf(error)}`);
  });
}

async function run(
  kv: KVNamespace,
  { list, read, write = [] }: Step,
): Promise<KvSteps[keyof KvSteps]['response']> {
  const { parallelKeys } = kvCopyLimits;
  if (list) {
    const page = await kv.list({ prefix: list.prefix, cursor: list.cursor || null });
    const keys = page.keys.map(({ name, expiration }) => ({ name, expiration }));
    return { keys, cursor: page.list_complete ? null : page.cursor };
  }
  if (!read) return inParallel(write, parallelKeys, (each) => writeKey(kv, each));
  return inParallel(read, parallelKeys, async (name) => {
    // Only a stream keeps a value of 25 MiB out of memory.
    const { value, metadata } = await kv.getWithMetadata(name, 'stream');
    if (value === null) return null;
    const bytes = await readAtMost(value, kvLimits.valueBytesMax / read.length);
    return bytes === null ? 'too-large' : { value: encodeBase64(bytes), metadata };
  });
}

async function writeKey(kv: KVNamespace, { name, value, metadata, expiration }: SentWrite) {
  if (value === undefined) return kv.delete(name).then(() => 'written' as const);
  const [bytes, expiry] = [decodeCanonical(value), copiedExpiry(expiration, Date.now())];
  if (bytes === null) return 'invalid';
  if (typeof expiry === 'string') return expiry;
  await kv.put(name, bytes, { ...expiry, metadata });
  return 'written';
}

/** @throws EtcdError */
function parsed(text: string): Step {
  try {
    const step: Step = JSON.parse(text);
    if (isStep(step)) return step;
  } catch {
    // Text that is no JSON, and fields of other types, get the same error.
  }
  throw new EtcdError(Code.invalidArgument, 'edgetcd: the body is no step of `edgetcd kv copy`');
}

function isStep({ move, ...fields }: Step): boolean {
  const { list, read, write } = fields;
  if (typeof move !== 'string' || Object.keys(fields).length !== 1) return false;
  if (list) return typeof list.prefix === 'string' && typeof list.cursor === 'string';
  const keys = write ?? read?.map((name): SentWrite => ({ name }));
  const isKey = ({ name, value = '', expiration = 0 }: SentWrite) =>
    typeof name === 'string' &&
    name !== '' &&
    utf8(name).length <= kvLimits.keyBytesMax &&
    typeof value === 'string' &&
    Number.isInteger(expiration);
  return keys !== undefined && keys.length <= kvMoveLimits.stepKeys && keys.every(isKey);
}

function json(value: object): Response {
  return methodResponse(200, JSON.stringify(value));
}
