import { StreamingResponse } from '../../member/streams/streaming_response.ts';
import type { V2Answer } from './v2_reply.ts';
import type { V2Outlet } from './v2_waits.ts';

/** The HTTP response to a v2 request that waits. */
export class V2WaitSink implements V2Outlet {
  readonly streamingResponse: StreamingResponse;
  #headers: Readonly<Record<string, string>> = {};

  /** @param hints the headers that the gateway expects with every response */
  constructor(hints: () => Record<string, string>, nowMs: number) {
    this.streamingResponse = new StreamingResponse(() => ({ ...this.#headers, ...hints() }), nowMs);
  }

  get bufferedBytes(): number {
    return this.streamingResponse.bufferedBytes;
  }

  begin(headers: Readonly<Record<string, string>>): void {
    this.#headers = headers;
    this.streamingResponse.begin();
  }

  write(text: string): void {
    this.streamingResponse.write(text);
  }

  answer({ status, headers, body }: V2Answer): void {
    this.streamingResponse.finish(status, body, { ...headers });
  }

  end(): void {
    this.streamingResponse.finish(200, '', {});
  }

  break(reason: string): void {
    this.streamingResponse.abort(reason);
  }
}
