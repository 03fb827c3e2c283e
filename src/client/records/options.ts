/** The options of the calls: their types and their checks. */
import { KEYS_MAX } from '../../shared/config/records.ts';
import type { CallOptions } from '../index.ts';
import type { Bounds } from './keys.ts';

/** Any number of equal leading parts, and bounds on the next one. */
type Conditions<Parts, Equal extends unknown[] = []> = Parts extends readonly [
  infer Next,
  ...infer Rest,
]
  ? (Leading<Equal> & Bounds<Next>) | Conditions<Rest, [...Equal, Next]>
  : Leading<Equal> & Bounds<never>;
type Leading<Equal> = Equal extends []
  ? { readonly equal?: readonly [] }
  : { readonly equal: Readonly<Equal> };

/** Selects records by an index, or without one by their ids. */
export type Selection<Indexes = unknown, Name extends keyof Indexes | undefined = undefined> = {
  readonly index?: Name;
} & NoInfer<Name extends keyof Indexes ? Conditions<Indexes[Name]> : Bounds<string>>;

export interface Order {
  /** Begins with the highest value. */
  readonly reverse?: boolean | undefined;
  /** The most records: up to 128. By default a page has 100, and a step 32. */
  readonly limit?: number | undefined;
}

interface PageOptions extends Order, CallOptions {
  /** The cursor of the previous page or step. */
  readonly cursor?: string | null | undefined;
}

/** A selection, and which page of it to read or to change. */
export type ListOptions<
  Indexes = unknown,
  Name extends keyof Indexes | undefined = undefined,
> = PageOptions & Selection<Indexes, Name>;

/** The same without types. */
export interface Query extends PageOptions, Bounds {
  readonly index?: unknown;
  readonly equal?: readonly unknown[];
}

export const CALL = ['timeoutMs', 'signal'];
export const CONDITIONS = ['equal', 'gt', 'gte', 'lt', 'lte', 'prefix'] as const;
export const SELECTION = ['index', ...CONDITIONS];
export const ORDERED = [...SELECTION, 'reverse', 'limit'];
export const PAGED = [...ORDERED, 'cursor', ...CALL];

/** A misspelt condition would select too many records, and a `ttl` would keep one for ever. */
export function checkOptions(options: object, names: readonly string[]): Query {
  const isObject = typeof options === 'object' && options !== null;
  const wrong = isObject ? Object.keys(options).find((name) => !names.includes(name)) : options;
  if (!isObject || wrong !== undefined) {
    throw new TypeError(`${wrong} is not an option of this call: it takes { ${names.join(', ')} }`);
  }
  const { limit = 1 }: Query = options;
  if (Number.isInteger(limit) && limit > 0 && limit <= KEYS_MAX) return options;
  throw new TypeError(`limit is ${limit}: it must be a whole number from 1 to ${KEYS_MAX}`);
}
