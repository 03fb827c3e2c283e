import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { revisionOfTag } from './entity_tag.ts';

/**
 * If-Match and If-None-Match (RFC 9110, section 13). A condition has the tags that it lists, or for
 * a transaction their revisions; `*` matches any key that exists.
 */
export interface Preconditions {
  readonly match: Tags | null;
  readonly noneMatch: Tags | null;
}

type Tags = '*' | readonly string[];

/** An item of a list, which may be empty. A tag may contain commas. */
const ITEM = /[ \t]*(?:(W\/)?"([^"\0- \x7f]*)"[ \t]*)?(?:,|$)/gy;

/** Null if the request has none. @throws EtcdError for a malformed header */
export function preconditionsOf(headers: Headers): Preconditions | null {
  const match = tagsOf(headers, 'If-Match');
  const noneMatch = tagsOf(headers, 'If-None-Match');
  return match === null && noneMatch === null ? null : { match, noneMatch };
}

function tagsOf(headers: Headers, name: 'If-Match' | 'If-None-Match'): Tags | null {
  const text = headers.get(name);
  if (text === null || text === '*') return text;
  const tags = new Set<string>();
  let length = 0;
  for (const [item, weak, tag = ''] of text.matchAll(ITEM)) {
    length += item.length;
    // If-Match compares strongly, so no weak tag matches.
    if (tag !== '' && !(weak && name === 'If-Match')) tags.add(tag);
  }
  if (length === text.length) return [...tags];
  const form = 'must be * or a list of entity tags with their quotes, as in the header ETag';
  throw new EtcdError(Code.invalidArgument, `edgetcd: the header ${name} ${form}`);
}

/** The tags that the conditions list. */
export function tagsIn(conditions: Preconditions | null): string[] {
  return [conditions?.match, conditions?.noneMatch].filter((tags) => Array.isArray(tags)).flat();
}

/** The status of a read of something that exists. @param own the tags that match it */
export function statusOfRead(conditions: Preconditions | null, own: readonly string[]): number {
  const matches = (tags: Tags) => tags === '*' || own.some((tag) => tags.includes(tag));
  if (conditions?.match && !matches(conditions.match)) return 412;
  return conditions?.noneMatch && matches(conditions.noneMatch) ? 304 : 200;
}

/** The tags that match a key at a revision of the store; none if the key does not exist. */
export interface KeyState {
  readonly store: string;
  readonly tags: readonly string[];
}

/** The conditions of a write. */
export interface Guard {
  /** With revisions in place of tags. */
  readonly conditions: Preconditions | null;
  /** The conditions as the client sent them, if they list tags. */
  readonly sent?: string;
  readonly hasDropped?: boolean;
}

/**
 * Replaces tags by their revisions, because a transaction cannot compare digests. It drops those of
 * another cluster that could match: the key's revision with another value, and future revisions.
 * Tags that have passed stay, so that the repeat of a write is the same transaction.
 */
export async function byRevisions(
  conditions: Preconditions | null,
  read: (sent: readonly string[]) => Promise<KeyState>,
): Promise<Guard> {
  if (conditions === null) return { conditions };
  const { match, noneMatch } = conditions;
  if (!Array.isArray(match) && !Array.isArray(noneMatch)) return { conditions };
  const { store, tags: current } = await read(tagsIn(conditions));
  const own = (tag: string): string[] => {
    const revision = revisionOfTag(tag);
    if (revision === null || BigInt(revision) > BigInt(store)) return [];
    return current.includes(tag) || revision !== revisionOfTag(current[0] ?? '') ? [revision] : [];
  };
  const revisions = (tags: Tags | null) =>
    tags === null || tags === '*' ? tags : tags.flatMap(own);
  return {
    conditions: { match: revisions(match), noneMatch: revisions(noneMatch) },
    sent: JSON.stringify(conditions),
    hasDropped: tagsIn(conditions).some((tag) => revisionOfTag(tag) && own(tag).length === 0),
  };
}

/**
 * The JSON of a transaction that reads the key's revision, and then writes if the conditions hold.
 * @param key in base64
 * @param write an operation of a transaction
 * @param conditions from {@link byRevisions}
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
