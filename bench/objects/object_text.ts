import { utf8 } from '../../src/shared/lib/bytes.ts';
import { intBetween, type Prng } from '../../src/shared/lib/prng.ts';

/** The length of the text from which all values are cut: 2^20 places to start. */
const textBytes = 2 ** 20;
const bytesMax = 8_192;

/** Names and values that are frequent in objects of Kubernetes. */
const words = [
  'metadata',
  'namespace',
  'labels',
  'annotations',
  'ownerReferences',
  'apiVersion',
  'managedFields',
  'resourceVersion',
  'creationTimestamp',
  'containers',
  'image',
  'volumeMounts',
  'readOnly',
  'terminationGracePeriodSeconds',
  'conditions',
  'lastTransitionTime',
  'status',
  'True',
] as const;

/**
 * Values for objects. Each is a part of a long text of field names and random ids, so that almost
 * no two are equal, and none takes time to write.
 */
export class ObjectText {
  readonly #prng: Prng;
  readonly #text: Uint8Array;

  constructor(prng: Prng) {
    this.#prng = prng;
    const parts: string[] = [];
    for (let length = 0; length < textBytes + bytesMax; ) {
      const id = Math.floor(prng.next() * 2 ** 32).toString(16);
      const part = `"${words[intBetween(prng, 0, words.length - 1)]}":"${id}",`;
      parts.push(part);
      length += part.length;
    }
    this.#text = utf8(parts.join(''));
  }

  /** @param bytes at most 8,192 */
  draw(bytes: number): Uint8Array {
    const start = intBetween(this.#prng, 0, textBytes - 1);
    return this.#text.subarray(start, start + bytes);
  }
}
