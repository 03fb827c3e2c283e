import type { CallContext } from '../../shared/api/call.ts';
import type { EtcdError } from '../../shared/api/errors/error.ts';
import type { Method } from '../../shared/api/methods.ts';
import { ByteBudget } from '../../shared/api/waiting/byte_budget.ts';
import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';
import { limits } from '../../shared/config.ts';
import { wallClock } from '../../shared/lib/timers.ts';
import type { CallListener, Upstream, UpstreamCall } from '../front/upstream.ts';

/**
 * Sends a member no more writes at once than it has memory for. It would refuse the others, and
 * etcd's clients do not repeat a write after that. Here they wait within their caller's time.
 */
export class PacedUpstream implements Upstream {
  readonly #cluster: Upstream;
  readonly #budget: ByteBudget;
  #isClosed = false;

  /** @param bytesMax of the writes that are sent and have no response */
  constructor(cluster: Upstream, bytesMax: number) {
    this.#cluster = cluster;
    const waiting = {
      countMax: limits.pendingProposalsMax,
      bytesMax: grpcProxyLimits.heldBytesMax,
    };
    this.#budget = new ByteBudget(bytesMax, { ...waiting, refusal: 'tooManyWrites' }, wallClock);
  }

  get isIdle(): boolean {
    return this.#cluster.isIdle;
  }

  open(method: Method, context: CallContext, listener: CallListener): UpstreamCall {
    const isPaced = method.kind === 'unary' && method.effect !== 'read' && !method.urgent;
    if (!isPaced || method.waits) return this.#cluster.open(method, context, listener);
    let [reservedBytes, isOver] = [0, false];
    const release = (): void => {
      isOver = true;
      this.#budget.release(reservedBytes);
      reservedBytes = 0;
    };
    const end = (error: EtcdError | null): void => {
      if (isOver) return;
      release();
      listener.end(error);
    };
    const own = { message: listener.message.bind(listener), end };
    let call = this.#cluster.open(method, context, own);
    const begin = (request: Uint8Array): void => {
      reservedBytes = request.length;
      if (isOver) return release();
      call.send(request);
      call.finish();
    };
    const sendLater = async (request: Uint8Array): Promise<void> => {
      const [arrivedMs, { timeoutMs }] = [Date.now(), context];
      call.cancel();
      const hasLeft = () => isOver || this.#isClosed;
      await this.#budget.reserve(request.length, { timeoutMs, hasLeft });
      const leftMs = timeoutMs && Math.max(1, arrivedMs + timeoutMs - Date.now());
      call = this.#cluster.open(method, { ...context, timeoutMs: leftMs }, own);
      begin(request);
    };
    const send = (request: Uint8Array): void => {
      if (this.#budget.tryReserve(request.length)) begin(request);
      else sendLater(new Uint8Array(request)).catch(end);
    };
    const cancel = (): void => {
      call.cancel();
      release();
    };
    return { send, cancel, finish() {}, pause() {}, resume() {} };
  }

  close(): void {
    this.#isClosed = true;
    this.#cluster.close();
  }
}
