/** As the end of a range it means "all keys from here on"; as a key it is the smallest of all. */
export const ZERO_BYTE: Readonly<Uint8Array> = Uint8Array.of(0);

/** The range of all keys with the prefix, as a request expresses it. */
export function prefixRequest(prefix: Uint8Array): {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
} {
  // A request needs a key, and this one is the smallest.
  const key = prefix.length === 0 ? ZERO_BYTE : prefix;
  return { key, rangeEnd: prefixEnd(prefix) };
}

function prefixEnd(prefix: Uint8Array): Uint8Array {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const byte = prefix[i] ?? 0xff;
    if (byte === 0xff) continue;
    const end = prefix.slice(0, i + 1);
    end[i] = byte + 1;
    return end;
  }
  return ZERO_BYTE;
}
