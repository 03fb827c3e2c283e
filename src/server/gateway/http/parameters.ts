import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { wholeNumberOf } from '../../../shared/api/json/integer.ts';

const INT64_MAX = 2n ** 63n - 1n;

/** A strictly parsed query: each error names its parameter. */
export class Parameters {
  readonly #query: string;
  readonly #values: URLSearchParams;

  constructor(query: string) {
    this.#query = query;
    this.#values = new URLSearchParams(query);
  }

  /** @throws EtcdError for an unknown name, and for a repeated one other than `repeatable` */
  allow(known: ReadonlySet<string>, repeatable: string): void {
    const seen = new Set<string>();
    for (const name of this.#values.keys()) {
      if (!known.has(name)) {
        throw this.refusal(name, `is no parameter here; there are ${[...known].join(', ')}`);
      }
      if (seen.has(name) && name !== repeatable) throw this.refusal(name, 'is given twice');
      seen.add(name);
    }
  }

  /** Null if the parameter is absent. @throws EtcdError */
  text(name: string): string | null {
    const value = this.#values.get(name);
    // Invalid UTF-8 has become U+FFFD. If the client really sent that character, the query contains
    // its encoding.
    if (value?.includes('\ufffd') && !/%EF%BF%BD|\ufffd/i.test(this.#query)) {
      throw this.refusal(name, 'is not UTF-8');
    }
    return value;
  }

  all(name: string): readonly string[] {
    return this.#values.getAll(name);
  }

  /** Null if the parameter is absent. @throws EtcdError */
  integer(name: string): bigint | null {
    const text = this.text(name);
    if (text === null) return null;
    // Unlike JSON, a query may have leading zeros.
    const value = /^-?\d{1,19}$/.test(text) ? BigInt(text) : wholeNumberOf(text);
    if (value !== null && value <= INT64_MAX && value >= -INT64_MAX - 1n) return value;
    throw this.refusal(name, `must be a number of 64 bits, not "${text}"`);
  }

  /** A name without a value means true. @throws EtcdError */
  flag(name: string): boolean {
    const value = this.text(name);
    if (value === null || value === 'false') return false;
    if (value === 'true' || value === '') return true;
    throw this.refusal(name, `must be true or false, not "${value}"`);
  }

  refusal(name: string, reason: string): EtcdError {
    return new EtcdError(Code.invalidArgument, `query parameter ${name} ${reason}`);
  }

  twice(one: string, other: string): EtcdError {
    return this.refusal(one, `and ${other} are both given: send one of them`);
  }
}
