import { decodeBase64 } from '../../../shared/api/base64.ts';
import { toHex, utf8 } from '../../../shared/lib/bytes.ts';

/** A key with its value, in the form of its JSON. */
export interface KeyJson {
  readonly key: string;
  readonly value?: string;
  readonly mod_revision: string;
}

/** Longer numbers do not fit into a comparison, and no store reaches them. */
const TAG = /^([1-9]\d{0,17})-[\da-f]{16}$/;

/**
 * The entity tag of a key, without its quotes: its mod_revision and a digest of its value. A
 * cluster that is restored or created again uses the same revisions for other values, and may even
 * have the same id.
 */
export async function entityTag(revision: string, value: Uint8Array): Promise<string> {
  return `${revision}-${await digestOf(value)}`;
}

/**
 * The tag of a page: the cluster's id, the highest mod_revision and the number of keys, so that a
 * deletion changes it and a write to another prefix does not. These alone would miss a restore,
 * and a key that moves up into a full page, so a digest follows.
 * @param content all of the page except the revision of the store
 */
export async function pageTag(
  clusterId: string,
  kvs: readonly KeyJson[],
  content: string,
): Promise<string> {
  const highest = kvs.reduce((most, kv) => Math.max(most, Number(kv.mod_revision)), 0);
  return `${clusterId}.${highest}.${kvs.length}-${await digestOf(utf8(content))}`;
}

async function digestOf(bytes: Uint8Array): Promise<string> {
  return toHex(new Uint8Array(await crypto.subtle.digest('SHA-256', bytes), 0, 8));
}

/** Null for a key that does not exist. */
export async function tagOfKey(kv: KeyJson | undefined): Promise<string | null> {
  return kv ? entityTag(kv.mod_revision, decodeBase64(kv.value ?? '')) : null;
}

/** Null if no key can have this tag. */
export function revisionOfTag(tag: string): string | null {
  return TAG.exec(tag)?.[1] ?? null;
}
