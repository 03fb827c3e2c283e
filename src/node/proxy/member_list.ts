import { proxyLimits } from '../../shared/config/node/proxy.ts';
import type { Dial } from '../front/endpoints.ts';
import { type MemberRequest, requestMember } from '../supervisor/member_request.ts';

/** The members of a cluster, as one server lists them. */
export interface MemberList {
  readonly clusterId: string | null;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
}

/** The kind of URL at which the search requests a list. */
export type Search = 'peers' | 'clients';

/**
 * Requests the list of members from one URL: at a peer URL like etcd's proxy, at a client URL by
 * every known endpoint. @returns null when the server has no list
 */
export async function listMembers(
  url: string,
  search: Search,
  dial: Dial,
): Promise<MemberList | null> {
  const asPeer = await ask(`${url}/members`, { dial });
  if (asPeer !== null) return asPeer;
  if (search === 'peers') return null;
  const asClient = await ask(`${url}/v3/cluster/member/list`, { dial, body: '{}' });
  return asClient ?? (await ask(`${url}/v2/members`, { dial }));
}

async function ask(url: string, request: MemberRequest): Promise<MemberList | null> {
  const { probeTimeoutMs, memberListBytesMax: bytesMax } = proxyLimits;
  const answer = await requestMember(url, probeTimeoutMs, { ...request, bytesMax }).catch(
    () => null,
  );
  if (answer?.status !== 200) return null;
  return readMemberList(answer.body, answer.headers['x-etcd-cluster-id']?.toString() ?? null);
}

/**
 * Reads the list of any of the three endpoints: an array, or an object with the array as `members`.
 * Ignores learners, which serve no requests, and invalid URLs. @returns null if the text is no such
 * list
 */
export function readMemberList(text: string, clusterId: string | null): MemberList | null {
  const parsed = parse(text);
  const members = Array.isArray(parsed) ? parsed : field(parsed, 'members');
  if (!Array.isArray(members)) return null;
  const voters = members.filter((member) => field(member, 'isLearner') !== true);
  return {
    clusterId: clusterId ?? headerId(parsed),
    peerUrls: voters.flatMap((member) => urlsOf(field(member, 'peerURLs'))),
    clientUrls: voters.flatMap((member) => urlsOf(field(member, 'clientURLs'))),
  };
}

/** The cluster id as in the header: in hexadecimal, whereas v3 writes it in decimal. */
function headerId(parsed: unknown): string | null {
  const id = field(field(parsed, 'header'), 'cluster_id');
  return typeof id === 'string' && /^\d+$/.test(id) ? BigInt(id).toString(16) : null;
}

function urlsOf(value: unknown): string[] {
  if (!Array.isArray(value)) return [];
  return value.flatMap((url) => (typeof url === 'string' ? (originOf(url) ?? []) : []));
}

/** The origin of an http or https URL that has no path or query, or else null. */
export function originOf(text: string): string | null {
  try {
    const { protocol, origin, pathname, search } = new URL(text);
    const isOrigin = pathname === '/' && search === '';
    return isOrigin && /^https?:$/.test(protocol) ? origin : null;
  } catch {
    return null;
  }
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

function field(value: unknown, name: string): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  return (value as Record<string, unknown>)[name];
}
