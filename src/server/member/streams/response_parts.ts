import { create } from '@bufbuild/protobuf';
import { type WatchResponse, WatchResponseSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { encodeJson } from '../../../shared/api/json/json.ts';

const EVENTS_START = '"events":[';
/** What follows the last event of a response in JSON. */
export const JSON_END = ']}';

/** The JSON of a watch response up to its first event. */
export function jsonStart(response: WatchResponse, withText: boolean): string {
  const head = encodeJson(WatchResponseSchema, { ...response, events: [] }, withText);
  return `${head.slice(0, -1)},${EVENTS_START}`;
}

/** The JSON of the events of a watch response, with commas between them. */
export function jsonEvents(response: WatchResponse, withText: boolean): string {
  const json = encodeJson(WatchResponseSchema, onlyEvents(response), withText);
  return json.slice(1 + EVENTS_START.length, -JSON_END.length);
}

export function onlyEvents({ events }: WatchResponse): WatchResponse {
  return { ...create(WatchResponseSchema), events };
}

/**
 * The encoded parts of a watch response, until they make one WebSocket message or one HTTP chunk.
 * Beyond the limit they leave as they come, on a WebSocket as fragments although its client did not
 * ask for them: otherwise the watch could never pass this revision.
 */
export class HeldParts<Part extends { readonly length: number }> {
  #parts: Part[] = [];
  #length = 0;
  #isFragmented = false;

  /** Whether some parts of the response have left, but not the last. */
  get isFragmented(): boolean {
    return this.#isFragmented;
  }

  /** @returns the parts of the next message, or null if more must follow first */
  add(part: Part, isLast: boolean, lengthMax: number): Part[] | null {
    const parts = this.#parts;
    parts.push(part);
    this.#length += part.length;
    if (!isLast && !this.#isFragmented && this.#length <= lengthMax) return null;
    this.clear();
    this.#isFragmented = !isLast;
    return parts;
  }

  clear(): void {
    this.#parts = [];
    this.#length = 0;
    this.#isFragmented = false;
  }
}
