import { Code, EtcdError } from '../../api/error.ts';

/**
 * If-Match and If-None-Match (RFC 9110, section 13). The entity tag of a key is its mod_revision.
 * A condition has the revisions that it lists; `*` matches any key that exists.
 */
export interface Preconditions {
  readonly match: Tags | null;
  readonly noneMatch: Tags | null;
}

type Tags = '*' | readonly string[];

/** An item of a list, which may be empty. A tag may contain commas. */
const ITEM = /[ \t]*(?:(W\/)?"([^"\0- \x7f]*)"[ \t]*)?(?:,|$)/gy;

/** Longer numbers do not fit into a comparison, and no store reaches them. */
const REVISION = /^[1-9]\d{0,17}$/;

export function entityTag(revision: string): string {
  return `"${revision}"`;
}

/** Null if the request has none. @throws EtcdError for a malformed header */
export function preconditionsOf(headers: Headers): Preconditions | null {
  const match = tagsOf(headers, 'If-Match');
  const noneMatch = tagsOf(headers, 'If-None-Match');
  return match === null && noneMatch === null ? null : { match, noneMatch };
}

function tagsOf(headers: Headers, name: 'If-Match' | 'If-None-Match'): Tags | null {
  const text = headers.get(name);
  if (text === null || text === '*') return text;
  const revisions = new Set<string>();
  let length = 0;
  for (const [item, weak, tag = ''] of text.matchAll(ITEM)) {
    length += item.length;
    // If-Match compares strongly, so no weak tag matches.
    if (REVISION.test(tag) && !(weak && name === 'If-Match')) revisions.add(tag);
  }
  if (length === text.length) return [...revisions];
  const form = 'must be * or a list of entity tags with their quotes, such as "17"';
  throw new EtcdError(Code.invalidArgument, `edgetcd: the header ${name} ${form}`);
}

/** The status of a read of something that exists. @param revision null if it has no tag */
export function statusOfRead(conditions: Preconditions | null, revision: string | null): number {
  const matches = (tags: Tags) => tags === '*' || (revision !== null && tags.includes(revision));
  if (conditions?.match && !matches(conditions.match)) return 412;
  return conditions?.noneMatch && matches(conditions.noneMatch) ? 304 : 200;
}

/**
 * The JSON of a transaction that reads the key's revision, and then writes if the conditions hold.
 * @param key in base64
 * @param write an operation of a transaction
 */
export function guardedWrite(key: string, write: object, conditions: Preconditions | null): object {
  const { match = null, noneMatch = null } = conditions ?? {};
  const read = { request_range: { key, keys_only: true } };
  const matchesNone = (tags: Tags) =>
    tags === '*'
      ? [{ key, target: 'MOD', result: 'EQUAL', mod_revision: '0' }]
      : tags.map((mod_revision) => ({ key, target: 'MOD', result: 'NOT_EQUAL', mod_revision }));
  const compare = noneMatch === null ? [] : matchesNone(noneMatch);
  const inner = { compare, success: [read, write], failure: [read] };
  if (match === null) return inner;
  // A transaction has no "or", but a tag matches unless all differ.
  return { compare: matchesNone(match), success: [read], failure: [{ request_txn: inner }] };
}

/** The parts of a transaction's JSON that {@link resultOfWrite} reads. */
export interface TxnJson {
  readonly responses: readonly {
    readonly response_range?: { readonly kvs?: readonly { readonly mod_revision: string }[] };
    readonly response_txn?: TxnJson;
  }[];
}

/** What a {@link guardedWrite} has done. `before` is null if the key did not exist. */
export function resultOfWrite({ responses }: TxnJson): { isDone: boolean; before: string | null } {
  const [first, write] = responses;
  if (first?.response_txn) return resultOfWrite(first.response_txn);
  const before = first?.response_range?.kvs?.[0]?.mod_revision ?? null;
  return { isDone: write !== undefined, before };
}
