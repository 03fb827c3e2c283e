import type { JsonObject } from '@bufbuild/protobuf';
import type { SessionPath } from '../../src/shared/api/session/methods.ts';
import type { Input, Traits } from './call.ts';

/** Every cluster of the test has this lease, and an election `app/election` with a leader. */
export const LEASE = '4660';
const UNKNOWN = '1';

type Request = (input: Input) => JsonObject;

export const base64 = (text: string): string => Buffer.from(text).toString('base64');

const key = ({ prefix, padding }: Input, name = 'key') => base64(prefix + name + padding);
const keys = ({ prefix, padding }: Input) => ({
  key: base64(prefix + padding),
  range_end: base64(`${prefix.slice(0, -1)}0`),
});
const leader = (input: Input) => ({ name: base64('app/other'), key: key(input), rev: '1' });
const named = (field: string): Request => {
  return ({ padding }) => ({ [field]: `unknown${padding}` });
};
const peers: Request = ({ padding }) => ({ peerURLs: [`do://m9${padding}`] });
const empty: Request = () => ({});

const user: Traits = { needs: 'user' };
const root: Traits = { needs: 'root' };
const own: Traits = { needs: 'keys' };

/**
 * A request for each method of the API. None has an effect that another one would notice, as long
 * as the caller is not root.
 */
export const METHOD_CALLS: Record<SessionPath, readonly [Traits, Request]> = {
  '/v3/kv/range': [{ ...own, reads: true }, keys],
  // It has no limit on its size, so it does not count as one of the reads.
  '/v3/kv/rangestream': [own, keys],
  '/v3/kv/put': [{ ...own, grows: true }, (input) => ({ key: key(input) })],
  '/v3/kv/deleterange': [own, (input) => ({ key: key(input, 'absent') })],
  '/v3/kv/txn': [
    { ...own, reads: true },
    (input) => ({ success: [{ request_range: keys(input) }] }),
  ],
  '/v3/kv/compaction': [root, () => ({ revision: '1000000' })],
  '/v3/kv/history': [own, keys],
  '/v3/kv/increment': [
    { ...own, grows: true },
    (input) => ({ key: key(input, 'count'), ttl: '600' }),
  ],
  '/v3/readleases': [root, ({ padding }) => (padding ? { remove: [base64(padding)] } : {})],
  '/v3/watch': [own, (input) => ({ create_request: keys(input) })],
  '/v3/lease/grant': [{ ...user, grows: true }, () => ({ TTL: '600' })],
  '/v3/lease/hold': [{ ...user, grows: true }, () => ({ TTL: '600' })],
  '/v3/lease/revoke': [user, () => ({ ID: UNKNOWN })],
  '/v3/lease/keepalive': [own, () => ({ ID: LEASE })],
  '/v3/lease/timetolive': [own, () => ({ ID: LEASE, keys: true })],
  '/v3/lease/leases': [own, empty],
  '/v3/cluster/member/add': [root, peers],
  '/v3/cluster/member/remove': [root, () => ({ ID: UNKNOWN })],
  '/v3/cluster/member/update': [root, (input) => ({ ID: UNKNOWN, ...peers(input) })],
  '/v3/cluster/member/list': [user, empty],
  '/v3/cluster/member/promote': [root, () => ({ ID: UNKNOWN })],
  '/v3/maintenance/alarm': [user, empty],
  '/v3/maintenance/status': [{ ...user, onLearner: true }, empty],
  '/v3/maintenance/defragment': [root, empty],
  '/v3/maintenance/hash': [root, empty],
  '/v3/maintenance/hashkv': [root, empty],
  '/v3/maintenance/snapshot': [{ ...root, onLearner: true }, empty],
  '/v3/maintenance/transfer-leadership': [root, () => ({ targetID: UNKNOWN })],
  '/v3/maintenance/downgrade': [root, named('version')],
  '/v3/auth/enable': [root, empty],
  '/v3/auth/disable': [root, empty],
  '/v3/auth/status': [{ needs: 'nothing' }, empty],
  '/v3/auth/authenticate': [{ needs: 'nothing' }, named('name')],
  '/v3/auth/user/add': [root, named('name')],
  '/v3/auth/user/get': [root, named('name')],
  '/v3/auth/user/list': [root, empty],
  '/v3/auth/user/delete': [root, named('name')],
  '/v3/auth/user/changepw': [root, named('name')],
  '/v3/auth/user/grant': [root, named('user')],
  '/v3/auth/user/revoke': [root, named('name')],
  '/v3/auth/role/add': [root, named('name')],
  '/v3/auth/role/get': [root, named('role')],
  '/v3/auth/role/list': [root, empty],
  '/v3/auth/role/delete': [root, named('role')],
  '/v3/auth/role/grant': [root, (input) => ({ name: 'unknown', perm: { key: key(input) } })],
  '/v3/auth/role/revoke': [root, (input) => ({ role: 'unknown', key: key(input) })],
  '/v3/lock/lock': [{ ...own, grows: true }, (input) => ({ name: key(input), lease: LEASE })],
  '/v3/lock/unlock': [own, (input) => ({ key: key(input, 'absent') })],
  '/v3/election/campaign': [
    { ...own, grows: true },
    (input) => ({ name: key(input, 'election'), lease: LEASE }),
  ],
  '/v3/election/proclaim': [{ ...own, grows: true }, (input) => ({ leader: leader(input) })],
  '/v3/election/leader': [own, (input) => ({ name: key(input, 'election') })],
  '/v3/election/observe': [own, (input) => ({ name: key(input, 'election') })],
  '/v3/election/resign': [own, (input) => ({ leader: leader(input) })],
};
