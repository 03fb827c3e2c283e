import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { limits } from '../../shared/config.ts';
import type { Message } from '../raft/message.ts';
import { SendQueue } from './send_queue.ts';

/** A message with this id. */
function read(id: number): Message {
  return { type: 'read', from: 'a', to: 'b', term: 1, epoch: 1, id };
}

/** A queue whose requests complete when the test says so. */
class Rig {
  readonly posts: number[][] = [];
  readonly #ends: (() => void)[] = [];
  readonly queue: SendQueue;

  constructor(inFlightMax: number, queueMax: number) {
    const post = (messages: readonly Message[]) => {
      this.posts.push(messages.map((message) => (message.type === 'read' ? message.id : -1)));
      return new Promise<void>((resolve) => this.#ends.push(resolve));
    };
    this.queue = new SendQueue(post, inFlightMax, queueMax);
  }

  send(...ids: number[]): void {
    this.queue.send(ids.map(read));
  }

  get inFlight(): number {
    return this.#ends.length;
  }

  async end(): Promise<void> {
    this.#ends.shift()?.();
    await new Promise((resolve) => setImmediate(resolve));
  }
}

describe('send queue', () => {
  it('batches waiting messages into one post', async () => {
    const rig = new Rig(1, 10);
    for (let id = 1; id <= 4; id++) rig.send(id);
    expect(rig.posts).toEqual([[1]]);
    await rig.end();
    expect(rig.posts).toEqual([[1], [2, 3, 4]]);
    await rig.end();
    rig.send(5);
    expect(rig.posts.at(-1)).toEqual([5]);
  });

  it('limits a post to the frame size, except for a single larger message', async () => {
    const sizes: number[] = [];
    let end = () => {};
    const queue = new SendQueue(
      (messages) => {
        sizes.push(messages.length);
        return new Promise((resolve) => {
          end = resolve;
        });
      },
      1,
      10,
    );
    const envelope = { type: 'propose' as const, from: 'a', to: 'b', term: 1, epoch: 1 };
    const proposals = [new Uint8Array(limits.peerFrameBytesMax / 2 + 1)];
    const huge = [new Uint8Array(limits.peerFrameBytesMax * 2)];
    queue.send([{ ...envelope, proposals: huge }]);
    queue.send([{ ...envelope, proposals }, { ...envelope, proposals }, read(1)]);
    for (let i = 0; i < 3; i++) {
      end();
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(sizes).toEqual([1, 1, 2]);
  });

  it('limits the number of concurrent posts', async () => {
    const rig = new Rig(3, 10);
    for (let id = 1; id <= 6; id++) rig.send(id);
    expect(rig.posts).toEqual([[1], [2], [3]]);
    await rig.end();
    expect(rig.posts).toEqual([[1], [2], [3], [4, 5, 6]]);
    expect(rig.inFlight).toBe(3);
  });

  it('drops the oldest messages when too many wait', async () => {
    const rig = new Rig(1, 3);
    rig.send(1);
    rig.send(2, 3);
    rig.send(4, 5);
    await rig.end();
    expect(rig.posts).toEqual([[1], [3, 4, 5]]);
  });

  it('posts nothing if it is empty', () => {
    const rig = new Rig(1, 3);
    rig.send();
    expect(rig.posts).toEqual([]);
  });

  it('keeps the order and its limits for any input', async () => {
    const step = fc.oneof(fc.constant('end' as const), fc.integer({ min: 1, max: 5 }));
    await fc.assert(
      fc.asyncProperty(
        fc.array(step, { maxLength: 30 }),
        fc.integer({ min: 1, max: 3 }),
        async (steps, inFlightMax) => {
          const rig = new Rig(inFlightMax, 4);
          let last = 0;
          for (const each of steps) {
            if (each === 'end') await rig.end();
            else rig.send(...Array.from({ length: each }, () => ++last));
            expect(rig.inFlight).toBeLessThanOrEqual(inFlightMax);
          }
          const posted = rig.posts.flat();
          expect(posted).toEqual([...posted].sort((a, b) => a - b));
          expect(Math.max(0, ...rig.posts.map((post) => post.length))).toBeLessThanOrEqual(4);
          // Only older messages are lost: the newest one is always sent.
          while (rig.inFlight > 0) await rig.end();
          expect(rig.posts.flat().at(-1) ?? 0).toBe(last);
        },
      ),
      { numRuns: 50 },
    );
  });
});
