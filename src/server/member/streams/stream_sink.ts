import type { DescMessage, MessageShape } from '@bufbuild/protobuf';
import type { EtcdError } from '../../../shared/api/errors/error.ts';
import type { WatchResponse } from '../../../shared/api/gen/rpc_pb.ts';

/** The transport's end of one stream, which sends its responses. */
export interface StreamSink {
  /**
   * Sends a response. @returns its encoded size
   * @param withText whether JSON shows bytes as text too
   */
  send<O extends DescMessage>(output: O, message: MessageShape<O>, withText?: boolean): number;
  /**
   * Sends a part of a watch response. All parts but the last have `fragment` set.
   * @param heldBytesMax how much a sink may hold back to send the response whole
   * @returns the size of what it has sent; 0 if it holds the part back
   */
  sendPart(part: WatchResponse, withText: boolean, heldBytesMax: number): number;
  /** The last part will not come. */
  dropParts(): void;
  /** The first request was malformed: sends a unary method's error, as etcd does. */
  malformed(error: EtcdError): void;
  /** Ends the stream, with or without an error. */
  end(error: EtcdError | null): void;
  /** Disconnects a client that does not read. */
  cutOff(): void;
  readonly bufferedBytes: number;
  drained(callback: () => void): void;
  /** Called periodically, for transports that detect a disconnected client only by writing. */
  sendHeartbeat?(nowMs: number, isFull: boolean): void;
}
