import { Code, EtcdError } from '../errors/error.ts';
import { kindOf } from './kind.ts';
import { scanValue, skipBlanks, skipValue } from './scan.ts';

/** Characters of a wrong value that an error shows. */
const SHOWN_CHARS_MAX = 60;

/**
 * A value in JSON text that a person wrote, with the path that leads to it: each error names the
 * field. Unlike JSON.parse, it refuses a name that is given twice.
 */
export class JsonField {
  readonly path: string;
  /** The value as it was written. */
  readonly text: string;
  readonly #ends: ReadonlyMap<number, number>;
  readonly #source: string;
  readonly #start: number;

  private constructor(
    path: string,
    source: string,
    start: number,
    ends: ReadonlyMap<number, number>,
  ) {
    this.path = path;
    this.text = source.slice(start, skipValue(source, start, ends));
    this.#source = source;
    this.#start = start;
    this.#ends = ends;
  }

  /** Reads text that has one value. @throws EtcdError */
  static read(source: string): JsonField {
    const start = skipBlanks(source, 0);
    const { end, ends } = scanValue(source, start, 'unexpected end of the JSON');
    if (skipBlanks(source, end) < source.length) {
      throw new EtcdError(Code.invalidArgument, 'there is more text after the JSON value');
    }
    return new JsonField('', source, start, ends);
  }

  get value(): unknown {
    return JSON.parse(this.text);
  }

  /** The fields of an object. @param known the allowed names; null for any @throws EtcdError */
  fields(known: readonly string[] | null): ReadonlyMap<string, JsonField> {
    const fields = new Map<string, JsonField>();
    for (const [name, field] of this.#members()) {
      if (known?.includes(name) === false) {
        throw field.refusal(`is no field here; there are ${known.join(', ')}`);
      }
      if (fields.has(name)) throw field.refusal('is given twice');
      fields.set(name, field);
    }
    return fields;
  }

  /** The elements of a list. @throws EtcdError */
  elements(): readonly JsonField[] {
    if (this.text[0] !== '[') throw this.wrongKind('a list');
    const source = this.#source;
    const found: JsonField[] = [];
    let at = skipBlanks(source, this.#start + 1);
    while (source[at] !== ']') {
      const field = this.#inner(`[${found.length}]`, at);
      found.push(field);
      at = skipBlanks(source, at + field.text.length);
      if (source[at] === ',') at = skipBlanks(source, at + 1);
    }
    return found;
  }

  *#members(): Generator<[name: string, field: JsonField]> {
    if (this.text[0] !== '{') throw this.wrongKind('an object');
    const source = this.#source;
    let at = skipBlanks(source, this.#start + 1);
    while (source[at] !== '}') {
      const nameEnd = skipValue(source, at, this.#ends);
      const name = JSON.parse(source.slice(at, nameEnd)) as string;
      // A colon follows the name.
      const start = skipBlanks(source, skipBlanks(source, nameEnd) + 1);
      const field = this.#inner(this.path === '' ? name : `.${name}`, start);
      yield [name, field];
      at = skipBlanks(source, start + field.text.length);
      if (source[at] === ',') at = skipBlanks(source, at + 1);
    }
  }

  #inner(step: string, start: number): JsonField {
    return new JsonField(this.path + step, this.#source, start, this.#ends);
  }

  /** The error for a value that is not what the field takes. */
  mismatch(wanted: string): EtcdError {
    const { text } = this;
    const shown = text.length > SHOWN_CHARS_MAX ? `${text.slice(0, SHOWN_CHARS_MAX)}…` : text;
    return this.refusal(`must be ${wanted}, not ${shown}`);
  }

  /** The same without the value, which may contain a password. */
  wrongKind(wanted: string): EtcdError {
    const kind = this.text === 'null' ? 'null' : `of the type ${kindOf(this.text, 0)}`;
    return this.refusal(`must be ${wanted}, but is ${kind}`);
  }

  refusal(reason: string): EtcdError {
    const name = this.path === '' ? 'the JSON value' : JSON.stringify(this.path);
    return new EtcdError(Code.invalidArgument, `${name} ${reason}`);
  }
}
