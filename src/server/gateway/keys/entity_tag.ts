import { HASHED_BYTES_MAX } from '../../../shared/config/gateway.ts';
import { EMPTY_BYTES, toHex, utf8 } from '../../../shared/lib/bytes.ts';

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
  return tagOf(revision, await digestOf(value));
}

export function tagOf(revision: string, digest: string): string {
  return `${revision}-${digest}`;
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

/**
 * The tags that match a key, its own first. Earlier releases took SHA-256 for a value of any size,
 * and only a request that may have such a tag pays for it.
 * @param sent the tags in the conditions of the request
 */
export async function tagsOfKey(
  revision: string,
  value: Uint8Array,
  sent: readonly string[],
): Promise<[own: string, ...former: string[]]> {
  const tag = await entityTag(revision, value);
  const mayBeSent = sent.some((each) => each !== tag && revisionOfTag(each) === revision);
  return mayBeSent ? [tag, tagOf(revision, await sha256(value))] : [tag];
}

export function digestOf(bytes: Uint8Array): Promise<string> {
  return bytes.length > HASHED_BYTES_MAX ? gmac(bytes) : sha256(bytes);
}

async function sha256(bytes: Uint8Array): Promise<string> {
  return shortened(await crypto.subtle.digest('SHA-256', bytes));
}

/**
 * The fastest checksum of WebCrypto. Its key is no secret, so it tells values apart unless a writer
 * of the key has constructed one from the other.
 */
async function gmac(additionalData: Uint8Array): Promise<string> {
  const name = 'AES-GCM';
  const key = await crypto.subtle.importKey('raw', new Uint8Array(16), name, false, ['encrypt']);
  const algorithm = { name, iv: new Uint8Array(12), additionalData };
  return shortened(await crypto.subtle.encrypt(algorithm, key, EMPTY_BYTES));
}

function shortened(digest: ArrayBuffer): string {
  return toHex(new Uint8Array(digest, 0, 8));
}

/** Null if no key can have this tag. */
export function revisionOfTag(tag: string): string | null {
  return TAG.exec(tag)?.[1] ?? null;
}
