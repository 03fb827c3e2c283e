import { utf8 } from '../../../shared/lib/bytes.ts';

const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz';
const LENGTH = 16;
const FORMAT = /^([A-Za-z]{16})\.(\d{1,16})$/;

/** The key of a token in the state: the digest of its letters, and the entry that created it. */
export interface TokenName {
  readonly digest: Uint8Array;
  readonly index: number;
}

/**
 * etcd's simple tokens: sixteen random letters, a dot, and the index of the entry that created the
 * token. The state contains only the SHA-256 of the letters, so that rows, log and snapshots cannot
 * be used to log in.
 */
export class SimpleTokens {
  /** The letters of a new token. */
  draw(): string {
    let letters = '';
    while (letters.length < LENGTH) {
      for (const byte of crypto.getRandomValues(new Uint8Array(LENGTH))) {
        // 208 is the last multiple of 52: higher bytes would make some letters more likely.
        if (byte >= 208 || letters.length === LENGTH) continue;
        letters += LETTERS[byte % 52];
      }
    }
    return letters;
  }

  async digest(letters: string): Promise<Uint8Array> {
    return new Uint8Array(await crypto.subtle.digest('SHA-256', utf8(letters)));
  }

  /** Computes the key of a token, or returns null if the format is wrong. */
  async nameOf(token: string): Promise<TokenName | null> {
    const [, letters, index] = FORMAT.exec(token) ?? [];
    if (letters === undefined) return null;
    return { digest: await this.digest(letters), index: Number(index) };
  }
}
