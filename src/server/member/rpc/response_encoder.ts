import type { Message } from '@bufbuild/protobuf';
import type { CallContext } from '../../../shared/api/call.ts';
import { ERRORS, EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeJson } from '../../../shared/api/json/json.ts';
import type { Method } from '../../../shared/api/methods.ts';
import { descriptorOf } from '../../../shared/api/protobuf/descriptors.ts';
import { marshalledSize } from '../../../shared/api/protobuf/message_size.ts';
import { encodeBinary } from '../../../shared/api/protobuf/protobuf.ts';
import { approximateBytes, binaryPieces, jsonPieces } from '../../../shared/api/response_pieces.ts';
import { ByteBudget } from '../../../shared/api/waiting/byte_budget.ts';
import { type MemoryBudget, responseLimits } from '../../../shared/config/memory.ts';
import { limits } from '../../../shared/config.ts';
import { RESPONSE_LOST, tooLarge } from '../../state/mvcc/response_room.ts';
import type { MemberEnvironment } from '../environment.ts';
import { Pieces } from './pieces.ts';

/** A unary call whose response is to be encoded. */
export interface ServedCall {
  readonly method: Method;
  /** Serves the call once more. Null if it has had an effect. */
  readonly again: (() => Message | Promise<Message>) | null;
  readonly context: CallContext;
}

/** A response in one piece, or in several as soon as there is room for it. */
export type Encoded<Whole> = Whole | Pieces | Promise<Pieces>;

/**
 * Encodes the responses of unary calls. One that would take too much memory as a whole is encoded
 * in pieces, as fast as its client reads, and stays in memory until then. So a read that finds no
 * room drops its response, waits, and reads again. A write cannot, and has a room of its own.
 */
export class ResponseEncoder {
  readonly #environment: Pick<MemberEnvironment, 'config' | 'nowMs' | 'setTimer'>;
  readonly #memory: MemoryBudget;
  readonly #reads: ByteBudget;
  readonly #writes: ByteBudget;

  constructor(environment: Pick<MemberEnvironment, 'config' | 'nowMs' | 'setTimer'>) {
    this.#environment = environment;
    this.#memory = environment.config.memory;
    const rules = {
      countMax: limits.largeReadsWaitingMax,
      refusal: 'tooManyLargeReplies',
    } as const;
    this.#reads = new ByteBudget(this.#memory.responseBytesMax, rules, environment);
    this.#writes = new ByteBudget(this.#memory.responseBytesMax, rules, environment);
  }

  /** @throws EtcdError if the response is too large */
  json(call: ServedCall, response: Message): Encoded<string> {
    const { utf8 = false, pieces } = call.context;
    const output = descriptorOf(call.method.output);
    const { replyCharsMax } = this.#memory;
    let chars = approximateBytes(response);
    // Only a caller that takes no pieces needs the exact size of the base64.
    if (chars * (pieces ? 4 / 3 : 1) <= replyCharsMax) {
      const json = encodeJson(output, response, utf8);
      chars = json.length;
      if (chars <= replyCharsMax) return json;
    }
    if (!pieces) throw tooLarge(`${chars} vs. ${replyCharsMax}`, !call.again);
    const encode = (own: Message) => jsonPieces(output, own, utf8, responseLimits.pieceBytes);
    return this.#inPieces(call, response, encode);
  }

  /** @throws EtcdError if the response is too large */
  binary(call: ServedCall, response: Message): Encoded<Uint8Array> {
    const output = descriptorOf(call.method.output);
    const isWhole = approximateBytes(response) <= this.#memory.replyCharsMax;
    if (isWhole) return encodeBinary(output, response);
    const encode = (own: Message) => binaryPieces(output, own, responseLimits.pieceBytes);
    return this.#inPieces(call, response, encode);
  }

  #inPieces(call: ServedCall, response: Message, encode: Encode): Pieces | Promise<Pieces> {
    const bytes = this.#sizeOf(call, response);
    const budget = call.again === null ? this.#writes : this.#reads;
    if (budget.tryReserve(bytes)) {
      return new Pieces(encode(response), bytes, () => budget.release(bytes), this.#environment);
    }
    if (call.again !== null) return this.#readAgain(call, call.again, bytes, encode);
    const [code, text] = ERRORS.replyTooLarge;
    throw new EtcdError(
      code,
      `${text} beside those of other writes: ${RESPONSE_LOST}`,
    ).afterEffect();
  }

  async #readAgain(
    call: ServedCall,
    again: NonNullable<ServedCall['again']>,
    bytes: number,
    encode: Encode,
  ): Promise<Pieces> {
    await this.#reads.reserve(bytes, call.context);
    const release = () => this.#reads.release(bytes);
    try {
      const response = await again();
      return new Pieces(encode(response), this.#sizeOf(call, response), release, this.#environment);
    } catch (error) {
      release();
      throw error;
    }
  }

  /** The state machine has counted less than the exact size. @throws EtcdError */
  #sizeOf(call: ServedCall, response: Message): number {
    const { responseBytesMax } = this.#memory;
    const bytes = marshalledSize(response);
    if (bytes > responseBytesMax) throw tooLarge(`${bytes} vs. ${responseBytesMax}`, !call.again);
    return bytes;
  }
}

type Encode = (response: Message) => Iterator<Uint8Array>;
