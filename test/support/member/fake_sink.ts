import type { DescMessage, MessageShape } from '@bufbuild/protobuf';
import type { StreamSink } from '../../../src/server/member/streams/stream_sink.ts';
import type { EtcdError } from '../../../src/shared/api/errors/error.ts';
import { type WatchResponse, WatchResponseSchema } from '../../../src/shared/api/gen/rpc_pb.ts';
import { encodeJson } from '../../../src/shared/api/json/json.ts';

/** A sink that records all calls. The test sets how much it buffers. */
export class FakeOutlet implements StreamSink {
  readonly record: string[] = [];
  bufferedBytes = 0;
  readonly waiting: (() => void)[] = [];
  /** Called by `cutOff`, as a transport notifies the stream. */
  onCutOff: () => void = () => {};

  send<O extends DescMessage>(output: O, message: MessageShape<O>, withText = false): number {
    const json = encodeJson(output, message, withText);
    this.record.push(json);
    return json.length;
  }

  sendPart(part: WatchResponse): number {
    return this.send(WatchResponseSchema, part);
  }

  dropParts(): void {
    this.record.push('drop parts');
  }

  malformed(error: EtcdError): void {
    this.record.push(`malformed ${error.code} ${error.message}`);
  }

  end(error: EtcdError | null): void {
    this.record.push(error === null ? 'end' : `end ${error.code} ${error.message}`);
  }

  cutOff(): void {
    this.record.push('cut off');
    this.onCutOff();
  }

  drained(callback: () => void): void {
    this.waiting.push(callback);
  }

  drain(): void {
    this.bufferedBytes = 0;
    for (const callback of this.waiting.splice(0)) callback();
  }
}
