import { messageOf } from '../../lib/error.ts';
import { ANONYMOUS, type CallReply, type MemberRpc } from '../call.ts';
import type { Jurisdiction } from '../placement/jurisdiction.ts';
import type { FoundingMember } from './definition.ts';

/**
 * The directory of named clusters: keys of a cluster of its own. `active/<name>` holds a
 * {@link DirectoryRecord}, `deleted/<name>` the time of the last deletion, and `deleting/<name>`
 * a {@link Remains} until that deletion is complete. The first member of a cluster writes them; the
 * gateway lists them. `inherited/<name>` marks a deletion that was made in a lost Worker.
 */
const ACTIVE = 'active/';
const DELETED = 'deleted/';
const DELETING = 'deleting/';
const INHERITED = 'inherited/';

/** The entry of a cluster in the directory. */
export interface DirectoryRecord {
  readonly createdMs: number;
  readonly members: readonly FoundingMember[];
  readonly jurisdiction: Jurisdiction | null;
  /** The cluster was created with options of its own, which its first use does not have. */
  readonly isExplicit?: true;
}

/** A cluster in the directory. */
export interface RegisteredCluster extends DirectoryRecord {
  readonly name: string;
  /** The revision of its registration: another one for each cluster that has had the name. */
  readonly revision: string;
}

/** A deleted cluster whose members or read leases may still serve clients. */
export type Remains = Pick<DirectoryRecord, 'createdMs' | 'jurisdiction'>;

/** A call of etcd's v3 API with its body. */
export interface DirectoryRequest {
  readonly path: string;
  readonly body: string;
}

export interface Registration {
  /** Null if the cluster does not exist. */
  readonly record: DirectoryRecord | null;
  /** When a cluster of this name was last deleted, or null. */
  readonly deletedMs: number | null;
  /** The revision of that deletion. */
  readonly deletion: string;
  /** Null once that deletion is complete. */
  readonly remains: Remains | null;
}

/** The revision of the deletion of a name that was never deleted. */
export const NEVER_DELETED = '0';

const ATTEMPTS = 3;

/**
 * Sends a request to the directory, and repeats it if it was lost, which changes nothing.
 * @param open returns a new stub, because one whose object was reset repeats that error
 * @throws Error with the reason of the last attempt
 */
export async function callDirectory(
  open: () => Pick<MemberRpc, 'call'>,
  { path, body }: DirectoryRequest,
  pause: () => Promise<void> = async () => {},
): Promise<CallReply> {
  for (let attempt = 1; ; attempt++) {
    const reply = await open().call(path, body, ANONYMOUS).catch(messageOf);
    if (typeof reply !== 'string' && reply.status === 200) return reply;
    if (attempt === ATTEMPTS) throw new Error(typeof reply === 'string' ? reply : reply.body);
    await pause();
  }
}

const absent = (key: string) => ({ key_utf8: key, target: 'CREATE', create_revision: '0' });
const remove = (key: string) => ({ request_delete_range: { key_utf8: key } });
const read = (key: string) => ({ request_range: { key_utf8: key } });
const registrationReads = (name: string) =>
  [ACTIVE, DELETED, DELETING].map((folder) => read(folder + name));

/**
 * Registers a cluster unless it exists.
 * @param deletion the last deletion of the name. After another one, the request has no effect, so
 * it cannot revive a name if it arrives late.
 */
export function registerRequest(
  name: string,
  record: DirectoryRecord,
  deletion: string,
): DirectoryRequest {
  const [active, deleted] = [ACTIVE + name, DELETED + name];
  const reads = registrationReads(name);
  return txn({
    compare: [absent(active), { key_utf8: deleted, target: 'MOD', mod_revision: deletion }],
    success: [{ request_put: { key_utf8: active, value_utf8: JSON.stringify(record) } }, ...reads],
    failure: reads,
  });
}

/** Only reads the {@link Registration} of a name. */
export function registrationRequest(name: string): DirectoryRequest {
  return txn({ success: registrationReads(name) });
}

export function readRegistration(body: string): Registration {
  const { responses } = JSON.parse(body) as TxnReply;
  const [active, deleted, deleting] = responses
    .slice(-3)
    .map((each) => each.response_range?.kvs?.[0]);
  return {
    record: active ? (JSON.parse(fromBase64(active.value)) as DirectoryRecord) : null,
    deletedMs: deleted ? Number(fromBase64(deleted.value)) : null,
    deletion: deleted?.mod_revision ?? NEVER_DELETED,
    remains: deleting ? (JSON.parse(fromBase64(deleting.value)) as Remains) : null,
  };
}

/** Replaces the members of a cluster, unless it was deleted. */
export function updateRequest(
  cluster: RegisteredCluster,
  members: readonly FoundingMember[],
): DirectoryRequest {
  const { createdMs, jurisdiction } = cluster;
  const value = JSON.stringify({ createdMs, members, jurisdiction });
  const put = { request_put: { key_utf8: ACTIVE + cluster.name, value_utf8: value } };
  return txn({ compare: [isStill(cluster)], success: [put] });
}

/**
 * Marks a cluster as deleted. A late request has no effect on a new cluster of the same name.
 * @param hasRemains a {@link releaseRequest} will follow
 */
export function removeRequest(
  cluster: RegisteredCluster,
  deletedMs: number,
  hasRemains: boolean,
): DirectoryRequest {
  const { name } = cluster;
  const remains = { request_put: { key_utf8: DELETING + name, value_utf8: remainsText(cluster) } };
  return txn({
    compare: [isStill(cluster)],
    success: [
      { request_put: { key_utf8: DELETED + name, value_utf8: String(deletedMs) } },
      ...[ACTIVE, INHERITED].map((folder) => remove(folder + name)),
      ...(hasRemains ? [remains] : []),
    ],
  });
}

/** Takes a deletion over from a lost directory, unless this one knows the name. */
export function keepDeletedRequest(name: string, deletedMs: number): DirectoryRequest {
  return txn({
    compare: [absent(ACTIVE + name), absent(DELETED + name)],
    success: [DELETED, INHERITED].map((folder) => ({
      request_put: { key_utf8: folder + name, value_utf8: String(deletedMs) },
    })),
  });
}

/** Forgets such a deletion, which may have been that of the wrong Worker. */
export function forgetInheritedRequest(name: string): DirectoryRequest {
  const isInherited = { ...absent(INHERITED + name), result: 'GREATER' };
  return txn({
    compare: [absent(ACTIVE + name), isInherited],
    success: [DELETED, INHERITED].map((folder) => remove(folder + name)),
  });
}

/** The clusters and the times of deletions, by name, among the keys of a directory's backup. */
export function readDirectory(keys: ReadonlyMap<string, string>) {
  const below = <T>(prefix: string) => {
    const entries = [...keys].filter(([key]) => key.startsWith(prefix));
    return new Map(entries.map(([key, text]) => [key.slice(prefix.length), JSON.parse(text) as T]));
  };
  return { active: below<DirectoryRecord>(ACTIVE), deleted: below<number>(DELETED) };
}

/** Records that a deletion is complete. A late request has no effect on a later deletion. */
export function releaseRequest(name: string, remains: Remains): DirectoryRequest {
  const key = { key_utf8: DELETING + name };
  return txn({
    compare: [{ ...key, target: 'VALUE', value: btoa(remainsText(remains)) }],
    success: [{ request_delete_range: key }],
  });
}

const remainsText = ({ createdMs, jurisdiction }: Remains) =>
  JSON.stringify({ createdMs, jurisdiction });

const isStill = ({ name, revision }: RegisteredCluster) => ({
  key_utf8: ACTIVE + name,
  target: 'CREATE',
  create_revision: revision,
});

export function findRequest(name: string): DirectoryRequest {
  return { path: '/v3/kv/range', body: JSON.stringify({ key_utf8: ACTIVE + name }) };
}

/** A page of the clusters whose names begin with the prefix and follow `after`, in that order. */
export function listRequest(prefix: string, after: string, limit: number): DirectoryRequest {
  const first = after < prefix ? prefix : `${after}\0`;
  const body = {
    key: btoa(ACTIVE + first),
    range_end: btoa(endOf(ACTIVE + prefix)),
    limit: String(limit),
    without_count: true,
  };
  return { path: '/v3/kv/range', body: JSON.stringify(body) };
}

export function readRecords(body: string): readonly RegisteredCluster[] {
  const { kvs = [] } = JSON.parse(body) as RangeReply;
  return kvs.map(({ key, value, create_revision: revision }) => ({
    ...(JSON.parse(fromBase64(value)) as DirectoryRecord),
    name: fromBase64(key).slice(ACTIVE.length),
    revision,
  }));
}

interface RangeReply {
  readonly kvs?: readonly {
    readonly key: string;
    readonly value: string;
    readonly create_revision: string;
    readonly mod_revision: string;
  }[];
}

interface TxnReply {
  readonly responses: readonly { readonly response_range?: RangeReply }[];
}

function txn(request: object): DirectoryRequest {
  return { path: '/v3/kv/txn', body: JSON.stringify(request) };
}

/** Names and records are ASCII. */
function fromBase64(text: string): string {
  return atob(text);
}

/** The first key after all keys with the prefix, whose last character is ASCII. */
function endOf(prefix: string): string {
  const last = prefix.length - 1;
  return prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
}
