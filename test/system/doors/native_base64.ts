/**
 * The protobuf library uses these standard methods if they exist when it loads, and Node has them
 * only from version 25 on. Without them the test spends more CPU time on base64 than the cluster on
 * its work.
 */
const methods = {
  toBase64(this: Uint8Array, options?: { alphabet?: 'base64' | 'base64url' }): string {
    const bytes = Buffer.from(this.buffer, this.byteOffset, this.length);
    return bytes.toString(options?.alphabet ?? 'base64');
  },
  setFromBase64(this: Uint8Array, text: string) {
    const written = Buffer.from(this.buffer, this.byteOffset, this.length).write(text, 'base64');
    return { read: text.length, written };
  },
};

for (const [name, value] of Object.entries(methods)) {
  if (!(name in Uint8Array.prototype)) Object.defineProperty(Uint8Array.prototype, name, { value });
}
