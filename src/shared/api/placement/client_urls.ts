import { nameInUrl } from './peer_url.ts';

interface Published {
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
}

/**
 * The client URLs of a member as one caller sees them. A deployment does not know its own URLs, so
 * its members advertise the one that the caller has used, unless a setting names others. As in
 * etcd, a member that has not started has no name and no URL.
 * @param ownName of the member that responds
 */
export function clientUrlsFor(
  { name, peerUrls, clientUrls }: Published,
  ownName: string,
  callersUrl: string | undefined,
): string[] {
  if (clientUrls.length > 0 || name === '' || callersUrl === undefined) return [...clientUrls];
  const isHere = name === ownName || peerUrls.some((url) => nameInUrl(url) !== '');
  return isHere ? [callersUrl] : [];
}
