import type { messages } from '../../client/index.ts';
import { nameInUrl } from '../../shared/api/placement/peer_url.ts';

/** Where the members of a cluster run, which decides how another one is added. */
export type Kind = 'objects' | 'processes';

/** Durable Objects of one deployment have URLs of their own. */
export function kindOf(members: readonly messages.Member[]): Kind {
  return members.some(({ peerURLs }) => peerURLs.some((url) => nameInUrl(url) !== ''))
    ? 'objects'
    : 'processes';
}

/** A name that no member has: that of the last one in the usual series, plus one. */
export function nextName(members: readonly messages.Member[]): string {
  const numbers = members.flatMap(({ name }) => {
    const digits = /^m(\d{1,9})$/.exec(name)?.[1];
    return digits === undefined ? [] : [Number(digits)];
  });
  return `m${Math.max(members.length, ...numbers) + 1}`;
}

/** @param location empty: the platform chooses */
export function objectUrl(name: string, location: string): string {
  return `do://${name}${location === '' ? '' : `?location=${location}`}`;
}

/** The variables with which the new member has to be started. */
export function startVariables(
  members: readonly messages.Member[],
  added: { readonly name: string; readonly url: string },
): string {
  const present = members.flatMap(({ name, peerURLs }) =>
    name === '' ? [] : peerURLs.map((url) => `${name}=${url}`),
  );
  return [
    `ETCD_NAME=${added.name}`,
    `ETCD_INITIAL_CLUSTER=${[...present, `${added.name}=${added.url}`].join(',')}`,
    'ETCD_INITIAL_CLUSTER_STATE=existing',
  ].join('\n');
}
