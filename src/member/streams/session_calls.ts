import type { Message } from '@bufbuild/protobuf';
import type { CallContext } from '../../api/call.ts';
import type { CommandRequest } from '../../api/command.ts';
import { Code, EtcdError } from '../../api/error.ts';
import { messageTooLarge } from '../../api/error_body.ts';
import {
  type DeleteRangeResponse,
  type PutResponse,
  type RangeRequest,
  RangeRequestSchema,
  type RangeResponse,
  type TxnResponse,
} from '../../api/gen/rpc_pb.ts';
import type { Method } from '../../api/methods.ts';
import { decodeBinary } from '../../api/protobuf/protobuf.ts';
import { limits } from '../../config.ts';
import { validateRange } from '../../state/validate.ts';
import { commandOf } from '../rpc/kv_commands.ts';
import { checkLearnerMayServe, needsAwakeCluster } from '../rpc/method_routes.ts';
import { Pieces } from '../rpc/pieces.ts';
import { changesNothing, type Encoded, type ServedCall } from '../rpc/response_encoder.ts';
import type { EtcdServer } from '../server/etcd_server.ts';
import type { MemberObject } from './member_object.ts';

/** Called once, with the response in protobuf or with the error. */
export type OnResponse = (response: Uint8Array | Pieces | null, error: EtcdError | null) => void;

/**
 * Unary calls of sessions. Writes of keys and ranges arrive by the hundred in a frame and complete
 * by the hundred in a turn, so they use callbacks throughout; all other methods use the promises of
 * the services.
 */
export class UnaryCalls {
  readonly #server: EtcdServer;
  readonly #object: MemberObject;

  constructor(server: EtcdServer, object: MemberObject) {
    this.#server = server;
    this.#object = object;
  }

  /** @param signal aborted when the client stops waiting; null for a method that does not wait */
  begin(
    method: Method,
    request: Uint8Array,
    context: CallContext,
    signal: AbortSignal | null,
    done: OnResponse,
  ): void {
    const { path } = method;
    const { meter } = this.#object;
    const startMs = meter.started(path);
    meter.received(request.length);
    const finish: OnResponse = (response, error) => {
      meter.handled(path, error?.code ?? Code.ok, startMs);
      meter.sent(response instanceof Pieces ? response.bytes : (response?.length ?? 0));
      done(response, error);
    };
    try {
      this.#server.requestLimit?.count();
      if (request.length > limits.messageBytesMax) throw messageTooLarge(request.length);
      const { access } = this.#server.authentication;
      const admitted = access.authenticate(method.service, method.name, context);
      if (!(admitted instanceof Promise)) {
        return this.#serve(method, request, admitted, signal, finish);
      }
      admitted
        .then((own) => this.#serve(method, request, own, signal, finish))
        .catch((error: unknown) => finish(null, this.#known(path, error)));
    } catch (error) {
      finish(null, this.#known(path, error));
    }
  }

  /** @throws EtcdError instead of calling back */
  #serve(
    method: Method,
    request: Uint8Array,
    context: CallContext,
    signal: AbortSignal | null,
    finish: OnResponse,
  ): void {
    if (method.path === '/v3/kv/range') return this.#range(method, request, context, finish);
    const server = this.#server;
    const message = decodeBinary(method.input, request);
    checkLearnerMayServe(server, method.path, message);
    const command = commandOf(server, message);
    if (command !== null) {
      return this.#write(method, { ...command, encoded: request }, context, finish);
    }
    const route = server.routes.get(`${method.service}/${method.name}`);
    if (!route) throw new EtcdError(Code.unimplemented, `${method.path} is not served yet`);
    const awake = needsAwakeCluster(server, method.path) ? server.wake() : Promise.resolve();
    const serve = () => route.serve(message as never, context, signal ?? undefined);
    const again = changesNothing(method, message) ? serve : null;
    const call = { method, again, timeoutMs: context.timeoutMs };
    awake
      .then(serve)
      .then((response) => this.#respond(call, response, finish))
      .catch((error: unknown) => finish(null, this.#known(method.path, error)));
  }

  #write(method: Method, command: CommandRequest, context: CallContext, finish: OnResponse): void {
    const server = this.#server;
    server.requests.propose(command, context, ({ result, error }) => {
      if (error) return finish(null, error);
      const response = result.response as PutResponse | DeleteRangeResponse | TxnResponse;
      response.header = server.header(result.revision);
      this.#respond({ method, again: null, timeoutMs: context.timeoutMs }, response, finish);
    });
  }

  #range(method: Method, bytes: Uint8Array, context: CallContext, finish: OnResponse): void {
    const request = decodeBinary(RangeRequestSchema, bytes);
    checkLearnerMayServe(this.#server, method.path, request);
    validateRange(request);
    const call = {
      method,
      again: () => this.#read(request, context),
      timeoutMs: context.timeoutMs,
    };
    if (request.serializable) return this.#respond(call, call.again(), finish);
    this.#server.requests.readBarrier(context, (late) => {
      if (late !== null) return finish(null, late);
      let response: RangeResponse;
      try {
        response = call.again();
      } catch (error) {
        return finish(null, this.#known(method.path, error));
      }
      this.#respond(call, response, finish);
    });
  }

  /** @throws EtcdError */
  #read(request: RangeRequest, context: CallContext): RangeResponse {
    const server = this.#server;
    const response = server.machine.range(request, server.caller(context));
    response.header = server.header(server.machine.revision);
    return response;
  }

  #respond(call: ServedCall, response: Message, finish: OnResponse): void {
    let encoded: Encoded<Uint8Array>;
    try {
      encoded = this.#server.responses.binary(call, response);
    } catch (error) {
      return finish(null, this.#known(call.method.path, error));
    }
    if (!(encoded instanceof Promise)) return finish(encoded, null);
    encoded.then(
      (pieces) => finish(pieces, null),
      (error: unknown) => finish(null, this.#known(call.method.path, error)),
    );
  }

  #known(path: string, error: unknown): EtcdError {
    return error instanceof EtcdError ? error : this.#object.unexpected(path, error);
  }
}
