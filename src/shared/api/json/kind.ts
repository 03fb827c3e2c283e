import type { EtcdError } from '../errors/error.ts';
import { invalid } from './scan.ts';

/** The kind of a JSON value, determined by its first character, in Go's terms. */
export function kindOf(text: string, start: number): string {
  switch (text[start]) {
    case '"':
      return 'string';
    case '{':
      return 'object';
    case '[':
      return 'array';
    case 't':
    case 'f':
      return 'bool';
    default:
      return 'number';
  }
}

/** The error for a kind of value that the field does not accept. */
export function mismatch(what: string, goType: string): EtcdError {
  return invalid(`json: cannot unmarshal ${what} into Go value of type ${goType}`);
}
