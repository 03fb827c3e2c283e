import type { Message } from '@bufbuild/protobuf';
import type { CallContext } from '../../../shared/api/call.ts';
import { ERRORS, EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeJson } from '../../../shared/api/json/json.ts';
import type { Method } from '../../../shared/api/methods.ts';
import { descriptorOf } from '../../../shared/api/protobuf/descriptors.ts';
import { marshalledSize } from '../../../shared/api/protobuf/message_size.ts';
import { encodeBinary } from '../../../shared/api/protobuf/protobuf.ts';
import { approximateBytes, binaryPieces, jsonPieces } from '../../../shared/api/response_pieces.ts';
import type { Patience } from '../../../shared/api/waiting/line.ts';
import { type MemoryBudget, responseLimits, unreadLimits } from '../../../shared/config/memory.ts';
import { limits } from '../../../shared/config.ts';
import { RESPONSE_LOST, tooLarge } from '../../state/mvcc/response_room.ts';
import type { MemberEnvironment } from '../environment.ts';
import { type Pieces, PiecesRoom } from './pieces.ts';

/** A unary call whose response is to be encoded. */
export interface ServedCall {
  readonly method: Method;
  /** Serves the call once more. Null if it has had an effect. */
  readonly again: (() => Message | Promise<Message>) | null;
  readonly context: CallContext;
}

/** A response in one piece or in several, as soon as there is room for it. */
export type Encoded<Whole> = Whole | Pieces | Promise<Whole | Pieces>;

/** The room of a connection for whole responses: see streams/session_registry.ts. */
export interface Room {
  has(bytes: number, canWait: boolean): boolean;
  /** @returns a function that gives the room back */
  reserve(bytes: number, caller: Patience): Promise<() => void>;
}

/**
 * Encodes the responses of unary calls. One that would take too much memory as a whole is encoded
 * in pieces, as fast as its client reads, and stays in memory until then. So a read that finds no
 * room drops its response, waits, and reads again. A write cannot, and has a room of its own.
 */
export class ResponseEncoder {
  readonly #environment: Pick<MemberEnvironment, 'config' | 'nowMs' | 'setTimer'>;
  readonly #memory: MemoryBudget;
  readonly #reads: PiecesRoom;
  readonly #writes: PiecesRoom;

  constructor(environment: Pick<MemberEnvironment, 'config' | 'nowMs' | 'setTimer'>) {
    this.#environment = environment;
    this.#memory = environment.config.memory;
    const rules = {
      countMax: limits.largeReadsWaitingMax,
      refusal: 'tooManyLargeReplies',
    } as const;
    const { responseBytesMax } = this.#memory;
    // etcd serves a crowd of large reads however long that takes, and so does its stand-in.
    const { selfHostedBytesMax, selfHostedWaitingMax: countMax } = unreadLimits;
    this.#reads = environment.config.isSelfHosted
      ? new PiecesRoom(selfHostedBytesMax, { ...rules, countMax, order: 'together' }, environment)
      : new PiecesRoom(responseBytesMax, rules, environment);
    this.#writes = new PiecesRoom(responseBytesMax, rules, environment);
  }

  /** @throws EtcdError if the response is too large */
  json(call: ServedCall, response: Message): Encoded<string> {
    const { utf8 = false, pieces } = call.context;
    const output = descriptorOf(call.method.output);
    const replyCharsMax = this.#wholeMax(call);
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
  binary(call: ServedCall, response: Message, room?: Room): Encoded<Uint8Array> {
    const output = descriptorOf(call.method.output);
    const bytes = approximateBytes(response);
    if (bytes > this.#wholeMax(call)) {
      const encode = (own: Message) => binaryPieces(output, own, responseLimits.pieceBytes);
      return this.#inPieces(call, response, encode);
    }
    if (!room || room.has(bytes, call.again !== null)) return encodeBinary(output, response);
    if (call.again === null) throw besideOthers();
    return this.#whenRoom(call, call.again, room.reserve(bytes, call.context));
  }

  /** Nothing limits the requests of a self-hosted member, and each would have several copies. */
  #wholeMax({ context, again }: ServedCall): number {
    const isPaced = this.#environment.config.isSelfHosted && context.pieces && again !== null;
    return isPaced ? responseLimits.selfHostedWholeBytesMax : this.#memory.replyCharsMax;
  }

  async #whenRoom(
    call: ServedCall,
    again: NonNullable<ServedCall['again']>,
    reserved: Promise<() => void>,
  ): Promise<Uint8Array | Pieces> {
    const release = await reserved;
    try {
      return this.binary(call, await again());
    } finally {
      release();
    }
  }

  #inPieces(call: ServedCall, response: Message, encode: Encode): Pieces | Promise<Pieces> {
    const bytes = this.#sizeOf(call, response);
    const room = call.again === null ? this.#writes : this.#reads;
    if (room.budget.tryReserve(bytes)) return room.open(encode(response), bytes);
    if (call.again !== null) return this.#readAgain(call, call.again, bytes, encode);
    throw besideOthers();
  }

  async #readAgain(
    call: ServedCall,
    again: NonNullable<ServedCall['again']>,
    bytes: number,
    encode: Encode,
  ): Promise<Pieces> {
    await this.#reads.budget.reserve(bytes, call.context);
    try {
      const response = await again();
      return this.#reads.open(encode(response), this.#sizeOf(call, response), bytes);
    } catch (error) {
      this.#reads.budget.release(bytes);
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

function besideOthers(): EtcdError {
  const [code, text] = ERRORS.replyTooLarge;
  return new EtcdError(
    code,
    `${text} beside those of other writes: ${RESPONSE_LOST}`,
  ).afterEffect();
}

type Encode = (response: Message) => Iterator<Uint8Array>;
