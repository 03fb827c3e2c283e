import type { Event } from '../../shared/api/gen/kv_pb.ts';
import { marshalledSize } from '../../shared/api/protobuf/message_size.ts';

/**
 * Splits events into groups below this size, with at least one event each, for a response that
 * would be too large for its client. As in etcd, a group may end in the middle of a revision.
 */
export function fragmentsOf(events: readonly Event[], bytesMax: number): Event[][] {
  const fragments: Event[][] = [];
  let fragment: Event[] = [];
  let bytes = 0;
  for (const event of events) {
    // A tag, and a length of at most five bytes.
    const size = marshalledSize(event) + 6;
    if (fragment.length > 0 && bytes + size >= bytesMax) {
      fragments.push(fragment);
      fragment = [];
      bytes = 0;
    }
    fragment.push(event);
    bytes += size;
  }
  fragments.push(fragment);
  return fragments;
}
