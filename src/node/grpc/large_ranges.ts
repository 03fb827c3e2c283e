import type { CallContext } from '../../shared/api/call.ts';
import { isRefusal } from '../../shared/api/errors/classify.ts';
import { Code, ERRORS, EtcdError } from '../../shared/api/errors/error.ts';
import { type RangeRequest, RangeRequestSchema } from '../../shared/api/gen/rpc_pb.ts';
import { type Method, methodOf } from '../../shared/api/methods.ts';
import { decodeBinary, encodeBinary } from '../../shared/api/protobuf/protobuf.ts';
import { WireReader } from '../../shared/api/protobuf/wire.ts';
import { ByteBudget } from '../../shared/api/waiting/byte_budget.ts';
import { unreadLimits } from '../../shared/config/memory.ts';
import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';
import { must } from '../../shared/lib/assert.ts';
import { wallClock } from '../../shared/lib/timers.ts';
import type { Upstream, UpstreamCall } from '../front/upstream.ts';
import type { ServerCall } from './server_call.ts';

const RANGE_STREAM = must(methodOf('/v3/kv/rangestream'), 'RangeStream is a method');

/**
 * Whether a member has refused a range for the size of its response. That is the only limit of a
 * range that a later attempt would meet again.
 */
export function isLargeRange({ path }: Method, { code, message }: EtcdError): boolean {
  return path === '/v3/kv/range' && code === Code.resourceExhausted && !isRefusal(message);
}

/** A call of Range that a member has refused as too large. */
export interface RefusedRange {
  readonly upstream: Upstream;
  readonly call: Pick<ServerCall, 'send' | 'end' | 'abort'>;
  readonly context: CallContext;
  readonly request: Uint8Array;
  /** The client gets it if no stream can serve the request, such as one with another order. */
  readonly refusal: EtcdError;
  /** Called with the status of the call, unless the client has cancelled it. */
  ended(code: Code): void;
}

/**
 * Reads such ranges by RangeStream, and sends each client the one response that etcd would send.
 * A message of gRPC begins with its length, so the whole response has to be in memory first.
 *
 * Its size shows only at the end. A read therefore reserves the largest size, and then gives back
 * the rest. Reads that reserved bit by bit could all wait for each other.
 */
export class LargeRanges {
  readonly #budget = new ByteBudget(
    grpcProxyLimits.largeRangesBytesMax,
    {
      countMax: grpcProxyLimits.largeRangesWaitingMax,
      refusal: 'tooManyLargeReads',
      order: 'together',
      reclaim: () => this.#endStalled(),
    },
    wallClock,
  );
  /** The reads that have memory. */
  readonly #reads = new Set<LargeRange>();

  /** Ends the call with its response or an error. @returns a function that cancels the read */
  serve(range: RefusedRange): () => void {
    const read: LargeRange = new LargeRange(range, (bytes, isOver) => {
      if (isOver) this.#reads.delete(read);
      this.#budget.release(bytes);
    });
    // The call has its own deadline, which cancels it.
    const caller = { timeoutMs: null, hasLeft: () => read.isOver };
    const reserved = (): void => {
      this.#reads.add(read);
      read.reserved();
    };
    this.#budget
      .reserve(grpcProxyLimits.largeRangeBytesMax, caller, reserved)
      .then(() => read.begin())
      .catch((error) => read.fail(error instanceof EtcdError ? error : range.refusal));
    return () => read.close();
  }

  /** A client that does not read, or a silent member, must not hold up the others for ever. */
  #endStalled(): boolean {
    const stalled = [...this.#reads].find((read) => read.isStalled);
    stalled?.giveWay();
    return stalled !== undefined;
  }
}

class LargeRange {
  readonly #range: RefusedRange;
  readonly #release: (bytes: number, isOver: boolean) => void;
  #stream: UpstreamCall | null = null;
  #attempts = 0;
  #reservedBytes = 0;
  /** When the member last sent a chunk, or the client last read one. */
  #movedMs = 0;
  #isSending = false;
  isOver = false;

  constructor(range: RefusedRange, release: (bytes: number, isOver: boolean) => void) {
    this.#range = range;
    this.#release = release;
  }

  get isStalled(): boolean {
    return Date.now() - this.#movedMs >= unreadLimits.stallMs;
  }

  reserved(): void {
    this.#reservedBytes = grpcProxyLimits.largeRangeBytesMax;
    this.#movedMs = Date.now();
  }

  begin(): void {
    // The client may have left just as its turn came.
    if (this.isOver) return this.close();
    const { upstream, context } = this.#range;
    const request = decodeBinary(RangeRequestSchema, this.#range.request) as RangeRequest;
    // A stream takes no bound on staleness. A linearizable read satisfies every bound.
    if (context.freshness) request.serializable = false;
    // In protobuf, messages that follow one another are their merged message.
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    this.#attempts++;
    this.#stream = upstream.open(RANGE_STREAM, context, {
      message: (message) => {
        this.#movedMs = Date.now();
        const chunk = rangeResponseIn(message);
        if (chunk === null) return this.fail(EtcdError.of('internal'));
        chunks.push(chunk);
        bytes += chunk.length;
        if (bytes > grpcProxyLimits.largeRangeBytesMax) this.fail(tooLargeToJoin());
      },
      end: (error) => {
        this.#stream = null;
        if (error === null) this.#send(chunks, bytes);
        else this.#streamFailed(error, request);
      },
    });
    this.#stream.send(encodeBinary(RangeRequestSchema, request));
    this.#stream.finish();
  }

  giveWay(): void {
    this.fail(EtcdError.of(this.#isSending ? 'slowClient' : 'timeout'));
  }

  fail(error: EtcdError): void {
    if (this.isOver) return;
    this.#range.call.abort(error);
    this.#range.ended(error.code);
    this.close();
  }

  close(): void {
    this.isOver = true;
    this.#stream?.cancel();
    this.#stream = null;
    this.#keep(0);
  }

  #streamFailed(error: EtcdError, { revision }: RangeRequest): void {
    // A read of the latest revision is never compacted in etcd, so its client would not try again.
    if (revision <= 0n && EtcdError.is(error, 'compacted')) {
      if (this.#attempts < grpcProxyLimits.largeRangeAttemptsMax) return this.begin();
      return this.fail(this.#range.refusal);
    }
    const hasNoStream =
      error.code === Code.unimplemented || EtcdError.is(error, 'learnerUnsupported');
    this.fail(hasNoStream ? this.#range.refusal : error);
  }

  #send(chunks: readonly Uint8Array[], bytes: number): void {
    const { call, ended } = this.#range;
    const written = (): void => {
      if (this.isOver) return;
      this.isOver = true;
      ended(Code.ok);
      // The stream is in the middle of its write, and a release may end a call on its connection.
      queueMicrotask(() => {
        call.end(null);
        this.close();
      });
    };
    const progressed = (): void => {
      this.#movedMs = Date.now();
    };
    this.#isSending = true;
    call.send(chunks, written, progressed);
    this.#keep(bytes);
  }

  #keep(bytes: number): void {
    const spareBytes = this.#reservedBytes - bytes;
    this.#reservedBytes = bytes;
    this.#release(spareBytes, this.isOver);
  }
}

/** The only field of a RangeStreamResponse, without decoding its keys. */
function rangeResponseIn(message: Uint8Array): Uint8Array | null {
  const reader = new WireReader(message);
  return reader.varint() === ((1 << 3) | 2) ? reader.view() : null;
}

function tooLargeToJoin(): EtcdError {
  const [code, text] = ERRORS.replyTooLarge;
  const size = `more than ${grpcProxyLimits.largeRangeBytesMax} bytes`;
  return new EtcdError(code, `${text} (${size}): use a limit, or RangeStream`);
}
