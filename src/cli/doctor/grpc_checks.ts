import { setTimeout as sleep } from 'node:timers/promises';
import { Code, EtcdError } from '../../client/index.ts';
import { decodeBinary, encodeBinary } from '../../client/transport/binary.ts';
import type { Init } from '../../client/transport/channel.ts';
import { requestSchema, responseSchema } from '../../client/transport/schema.ts';
import { deploymentUrl } from '../../shared/api/clusters/url.ts';
import { ERRORS } from '../../shared/api/errors/error.ts';
import type { StreamMethods, UnaryMethods } from '../../shared/api/gen/messages.ts';
import { CLUSTER_METADATA } from '../../shared/api/grpc_metadata.ts';
import { methodOf } from '../../shared/api/methods.ts';
import { isOwnerUrl } from '../../shared/api/owner_route.ts';
import { must } from '../../shared/lib/assert.ts';
import { EMPTY_BYTES, utf8 } from '../../shared/lib/bytes.ts';
import { within } from '../../shared/lib/timers.ts';
import { Failure } from '../failure.ts';
import type { Task } from '../task.ts';
import { type Ending, GrpcCall } from './grpc_client.ts';
import { msText, type Report } from './report.ts';
import type { Trial } from './store_checks.ts';
import type { Checks } from './trial.ts';

type Methods = StreamMethods & UnaryMethods;

/** The response `SERVING` of gRPC's standard health check. */
const SERVING = '8,1';
const LEASE_SECONDS = 60;
const POLL_MS = 200;

const USE_BRIDGE = 'run the bridge, `edgetcd grpc-proxy`';
const WHERE =
  'gRPC needs port 443 of a custom domain in a zone with gRPC turned on, not workers.dev, or the port of `edgetcd dev --grpc-port`';
const NO_DUPLEX = `the way to the Worker has no full duplex, so watches and leases hang: ${USE_BRIDGE}`;

/** The checks of `doctor --grpc`, at the first endpoint. Each failure names its likely cause. */
export class GrpcChecks {
  readonly #task: Task;
  readonly #silenceMs: number;
  /** Without the path of a named cluster. */
  readonly #deployment: string;
  readonly #cluster: string | undefined;

  constructor(task: Task, silenceMs: number) {
    const [url = ''] = task.target.urls;
    this.#task = task;
    this.#silenceMs = silenceMs;
    this.#deployment = deploymentUrl(url);
    this.#cluster = url === this.#deployment ? undefined : url.split('/').at(-1);
  }

  /**
   * Checks the health, which needs nothing but gRPC.
   * @returns the further checks; null if it fails, since they would fail for the same cause
   */
  async begin(report: Report): Promise<Checks | null> {
    const { origin } = new URL(this.#deployment);
    try {
      await this.#checkHealth();
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      report.line('FAIL', `gRPC at ${origin}: ${error.message}`);
      return null;
    }
    report.line('ok', `gRPC: ${origin} is healthy`);
    return {
      "gRPC: an error's text": (trial) => this.#checkError(trial),
      'gRPC: watches': (trial) => this.#checkWatches(trial),
      'gRPC: a cancel': (trial) => this.#checkCancel(trial),
    };
  }

  async #checkHealth(): Promise<void> {
    if (new URL(this.#deployment).pathname !== '/' && !isOwnerUrl(this.#deployment)) {
      throw new Failure('this check needs an endpoint with a host and a port, and without a path');
    }
    using call = await this.#open('/grpc.health.v1.Health/Check', true);
    const late = `nothing has responded in time. ${WHERE}`;
    const response = await this.#next(call.send(EMPTY_BYTES).finish(), late);
    const ending = response instanceof Uint8Array ? await this.#next(call, late) : response;
    if (ending instanceof Uint8Array) throw new Failure('a call has two responses');
    if (ending.kind === 'cut' && ending === response) {
      throw new Failure(`no call by HTTP/2 succeeds (${ending.reason}). ${WHERE}`);
    }
    if (ending.kind !== 'status' || ending.code !== 0) throw this.#failure(ending);
    if (!(response instanceof Uint8Array) || response.join() !== SERVING) {
      throw new Failure('gRPC arrives, but the cluster does not serve: it may have no quorum');
    }
  }

  async #checkError({ report, prefix }: Trial): Promise<void> {
    const [code, text] = ERRORS.futureRevision;
    using call = await this.#start('/v3/kv/range', {
      key: utf8(prefix),
      revision: Number.MAX_SAFE_INTEGER,
    });
    const ending = await this.#next(call, 'the error has not arrived in time');
    if (ending instanceof Uint8Array) throw new Failure('a read of a future revision succeeds');
    if (ending.kind !== 'status' || ending.code !== code) throw this.#failure(ending);
    if (ending.message !== text) {
      const cause =
        "the way to the Worker changes the trailers, and etcd's clients know errors by their text";
      throw new Failure(`"${text}" arrives as "${ending.message}": ${cause}; ${USE_BRIDGE}`);
    }
    report.line('ok', "gRPC: an error arrives with etcd's code and text");
  }

  async #checkWatches(trial: Trial): Promise<void> {
    const watchOf = (name: string) => ({ createRequest: { key: utf8(trial.prefix + name) } });
    using call = await this.#start('/v3/watch', watchOf('first-watch'));
    await this.#created(call, `a watch does not begin while its request is open: ${NO_DUPLEX}`);
    call.send(encode('/v3/watch', watchOf('second-watch')));
    await this.#created(call, `a second watch on an open stream does not begin: ${NO_DUPLEX}`);
    trial.report.line('ok', 'gRPC: a second watch begins on an open stream (full duplex)');
    await this.#checkSilence(trial, call);
  }

  async #created(call: GrpcCall, problem: string): Promise<void> {
    const response = await this.#next(call, problem);
    if (!(response instanceof Uint8Array)) {
      const isRefused = response.kind === 'status' && response.code !== 0;
      throw isRefused ? this.#failure(response) : new Failure(problem);
    }
    const { canceled, cancelReason } = decode('/v3/watch', response);
    if (canceled) throw new Failure(`the watch is refused: ${cancelReason}`);
  }

  async #checkSilence({ report, keys, signal }: Trial, call: GrpcCall): Promise<void> {
    const startMs = performance.now();
    const heard = call.next();
    await unlessInterrupted(signal, this.#silenceMs, heard);
    const silence = msText(performance.now() - startMs);
    await keys.put('second-watch', '');
    const next = await within(this.#task.timeoutMs, heard);
    if (next instanceof Uint8Array) {
      return report.line('ok', `gRPC: a watch gets an event after ${silence} of silence`);
    }
    const cause = 'the way to the Worker probably has a limit for idle streams';
    if (next === 'late') {
      const effect = 'a client would wait forever';
      throw new Failure(
        `a watch gets no event after ${silence} of silence, and no end: ${cause}, and ${effect}; ${USE_BRIDGE}`,
      );
    }
    const ended = `a silent watch has ended after ${silence} with ${textOf(next)}: ${cause}`;
    // Go's client gives a watch up after any other code.
    if (next.kind === 'http' || (next.code !== Code.unavailable && next.code !== Code.internal)) {
      throw new Failure(
        `${ended}, and etcd's clients do not resume after such an end; ${USE_BRIDGE}`,
      );
    }
    report.line('note', `gRPC: ${ended}. etcd's clients resume, and miss no event`);
  }

  /**
   * A call that waits for a lock has a key, which its cancel removes. Unlike the number of
   * watchers, that key does not depend on other clients.
   */
  async #checkCancel({ report, keys, leases, prefix, signal }: Trial): Promise<void> {
    await keys.put('queue/holder', '');
    const lease = keys.lease(LEASE_SECONDS);
    leases.push(lease);
    const request = { name: utf8(`${prefix}queue`), lease: await lease.grant() };
    using call = await this.#start('/v3/lock/lock', request);
    const hasWaiters = async (count: number): Promise<boolean> => {
      const endMs = performance.now() + this.#task.timeoutMs;
      while ((await keys.getAll().prefix('queue/').count()) !== 1 + count) {
        signal.throwIfAborted();
        if (performance.now() > endMs) return false;
        await sleep(POLL_MS);
      }
      return true;
    };
    if (!(await hasWaiters(1))) {
      const ending = await this.#next(call, 'a call for a lock has not arrived in time');
      if (ending instanceof Uint8Array) throw new Failure('a held lock is granted again');
      throw this.#failure(ending);
    }
    call.cancel();
    if (await hasWaiters(0)) return report.line('ok', 'gRPC: a cancel reaches the member');
    const effect =
      'a cancelled watch stays until its next event, and a cancelled lock keeps its place';
    const cause =
      'add the compatibility flag request_signal_passthrough to the Worker. If it has that flag, the way to the Worker hides cancels';
    throw new Failure(`the cancel does not reach the member, so ${effect}: ${cause}`);
  }

  /** @param mayLackLogin a failed login by HTTP does not keep the call from being tried */
  async #open(path: string, mayLackLogin = false): Promise<GrpcCall> {
    const { target } = this.#task;
    // The owner's secret is valid only at the owner's route, where no gRPC client can call.
    const login = isOwnerUrl(this.#deployment) ? Promise.resolve(null) : target.token();
    const token = await login.catch((error: unknown) => {
      if (mayLackLogin && error instanceof EtcdError) return null;
      throw error;
    });
    const metadata = {
      ...(token !== null && { token }),
      ...(this.#cluster !== undefined && { [CLUSTER_METADATA]: this.#cluster }),
    };
    return new GrpcCall(new URL(path, this.#deployment), metadata, target.tls);
  }

  async #start<P extends keyof Methods>(path: P, request: Init<Methods[P]['request']>) {
    const { service, name, kind } = must(methodOf(path), 'it is a method');
    const call = (await this.#open(`/${service}/${name}`)).send(encode(path, request));
    return kind === 'bidi_streaming' ? call : call.finish();
  }

  /** @throws Failure with the text `late`, after --command-timeout */
  async #next(call: GrpcCall, late: string): Promise<Uint8Array | Ending> {
    const next = await within(this.#task.timeoutMs, call.next());
    if (next === 'late') throw new Failure(late);
    return next;
  }

  #failure(ending: Ending): Failure {
    return new Failure(`the call has ended with ${textOf(ending)}${this.#causeOf(ending)}`);
  }

  #causeOf(ending: Ending): string {
    if (ending.kind === 'cut')
      return `: the way to the Worker probably loses the trailers; ${USE_BRIDGE}`;
    if (ending.kind === 'http') {
      if (ending.status === 403) {
        return ": gRPC is probably turned off in the zone. Turn on Network > gRPC in Cloudflare's dashboard, or else look for a firewall rule";
      }
      if (ending.status >= 500) return ': the Worker has failed, or was not reached; see its logs';
      return `: nothing converts between gRPC and gRPC-Web, or edgetcd does not get the path. ${WHERE}`;
    }
    if (ending.code === Code.unimplemented) {
      return ': deploy a release of edgetcd that serves gRPC, and let the Worker pass all paths to its gateway';
    }
    if (!REFUSED.includes(ending.code)) return '';
    return isOwnerUrl(this.#deployment)
      ? `: gRPC clients cannot use the owner's route; give --endpoints ${new URL(this.#deployment).origin} and --user`
      : ': check --user; if the login works over HTTP, the way to the Worker drops the metadata `token`';
  }
}

/** etcd refuses a call without a user as an invalid argument. */
const REFUSED: readonly number[] = [
  Code.invalidArgument,
  Code.permissionDenied,
  Code.unauthenticated,
];

function textOf(ending: Ending): string {
  if (ending.kind === 'cut') return ending.reason;
  if (ending.kind === 'http')
    return `HTTP status ${ending.status} (${ending.type || 'no content type'})`;
  return `code ${ending.code}${ending.message && `, "${ending.message}"`}`;
}

/** Waits for the work for at most that long. @throws the reason of the signal */
async function unlessInterrupted(signal: AbortSignal, ms: number, work: Promise<unknown>) {
  const done = new AbortController();
  const timer = sleep(ms, undefined, { signal: AbortSignal.any([signal, done.signal]) });
  await Promise.race([work, timer.catch(() => undefined)]);
  done.abort();
  signal.throwIfAborted();
}

function encode<P extends keyof Methods>(path: P, request: Init<Methods[P]['request']>) {
  return encodeBinary(requestSchema(path), request as Record<string, unknown>);
}

function decode<P extends keyof Methods>(path: P, bytes: Uint8Array): Methods[P]['response'] {
  return decodeBinary(responseSchema(path), bytes) as unknown as Methods[P]['response'];
}
