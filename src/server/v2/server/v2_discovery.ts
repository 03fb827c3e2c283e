import { EtcdError } from '../../../shared/api/errors/error.ts';
import { isPeerUrl, nameInUrl } from '../../../shared/api/placement/peer_url.ts';
import { isRefusal, type KeysRequest } from '../../../shared/api/v2/keys_request.ts';
import type { DiscoveryRequest, DiscoveryTarget } from '../../../shared/api/v2/v2_call.ts';
import { V2Error } from '../../../shared/api/v2/v2_error.ts';
import { limits } from '../../../shared/config.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import type { V2Keys, V2Read } from './v2_keys.ts';
import type { V2Answer } from './v2_reply.ts';

/**
 * The v2 user as which the service reads and writes. A client needs only a token, not a name, and
 * this user exists whenever v2 authentication is enabled.
 */
export const DISCOVERY_USER = 'root';

const DIRECTORY = '/discovery';
const EXISTS = 105;
const NOT_FOUND = 100;

/** A GET without options. */
const PLAIN: KeysRequest = {
  method: 'GET',
  path: '/',
  value: '',
  dir: false,
  prevValue: '',
  prevIndex: 0,
  prevExist: null,
  ttlSeconds: null,
  refresh: false,
  recursive: false,
  sorted: false,
  quorum: false,
  wait: false,
  waitIndex: 0,
  stream: false,
  noValueOnSuccess: false,
};

/**
 * The discovery service, on top of the v2 keys. `/discovery/<token>` is a directory with a TTL, its
 * `_config/size` holds the initial size of the cluster, and each member registers under its id.
 *
 * Anonymous clients use the service, and every log entry has a cost even if it changes nothing.
 * Values are therefore checked, written once and never deleted by clients, and a write without
 * effect is rejected before it is proposed. Concurrent requests may exceed a limit by their number.
 */
export class V2Discovery {
  readonly #keys: Pick<V2Keys, 'change' | 'get' | 'serve'>;

  constructor(keys: Pick<V2Keys, 'change' | 'get' | 'serve'>) {
    this.#keys = keys;
  }

  /** @throws EtcdError */
  async serve({ keys, target, ttlSeconds }: DiscoveryRequest): Promise<V2Answer> {
    if (isRefusal(keys)) throw new V2Error(keys.errorCode, keys.cause, 0);
    const { method, path, value, recursive, sorted, quorum } = keys;
    if (target.part === 'member') checkMemberId(path);
    const asked = { ...PLAIN, method, path };
    if (method !== 'PUT') {
      return this.#keys.serve({ ...asked, recursive, sorted, quorum }, DISCOVERY_USER);
    }
    if (target.part === 'size') await this.#admitToken(keys, target, ttlSeconds);
    else await this.#admitMember(keys, target);
    return this.#keys.serve({ ...asked, value, prevExist: false }, DISCOVERY_USER);
  }

  /** Creates the directory of a token first: when it expires, everything in it is removed too. */
  async #admitToken(
    { value, path }: KeysRequest,
    { token }: DiscoveryTarget,
    ttlSeconds: number,
  ): Promise<void> {
    if (!isSize(value)) throw new V2Error(403, `the size is from 1 to ${limits.foundersMax}`, 0);
    const known = await this.#find(path);
    if (known !== null) throw new V2Error(EXISTS, path, known.etcdIndex);
    const tokens = (await this.#find(DIRECTORY))?.event.node.nodes ?? [];
    if (tokens.length >= limits.discoveryTokensMax) throw EtcdError.of('tooManyDiscoveryTokens');
    const directory = { ...PLAIN, path: `${DIRECTORY}/${token}`, dir: true, ttlSeconds };
    try {
      await this.#keys.change({ ...directory, method: 'PUT', prevExist: false }, DISCOVERY_USER);
    } catch (error) {
      // An earlier attempt created the directory, but did not write the size.
      if (!(error instanceof V2Error && error.errorCode === EXISTS)) throw error;
    }
  }

  /** Only the first members form the cluster, so only a few more are recorded. */
  async #admitMember({ value, path }: KeysRequest, { token }: DiscoveryTarget): Promise<void> {
    if (!isRegistration(value)) {
      throw new V2Error(209, 'the value is not like name=http://10.0.0.1:2380', 0);
    }
    const directory = `${DIRECTORY}/${token}`;
    const { event: size } = await this.#get(`${directory}/_config/size`);
    const { event, etcdIndex } = await this.#get(directory);
    const { nodes } = event.node;
    if (nodes.some(({ key }) => key.endsWith(path))) throw new V2Error(EXISTS, path, etcdIndex);
    const places = Number(size.node.value) + limits.discoverySpareEntries;
    if (nodes.length >= places) throw new V2Error(103, path, etcdIndex);
  }

  #get(path: string): Promise<V2Read> {
    // A linearizable read, because another member may have just created the token.
    return this.#keys.get({ ...PLAIN, path, quorum: true }, DISCOVERY_USER);
  }

  /** Like `#get`, but returns null if the key does not exist. */
  async #find(path: string): Promise<V2Read | null> {
    try {
      return await this.#get(path);
    } catch (error) {
      if (error instanceof V2Error && error.errorCode === NOT_FOUND) return null;
      throw error;
    }
  }
}

/** Requires a hexadecimal 64-bit number without leading zeros. */
function checkMemberId(path: string): void {
  const [id = ''] = path.split('/').slice(-1);
  if (/^[1-9a-f][0-9a-f]{0,15}$/.test(id) && path.split('/').length === 4) return;
  throw new V2Error(209, `"${path}" does not end in the id of a member`, 0);
}

function isSize(text: string): boolean {
  return /^\d{1,3}$/.test(text) && Number(text) >= 1 && Number(text) <= limits.foundersMax;
}

/** Whether the value is `name=url`, repeated for each URL of the member. */
function isRegistration(text: string): boolean {
  if (utf8(text).length > limits.discoveryValueBytesMax) return false;
  const pairs = text.split(',').map((item) => /^([^=\s]+)=(\S+)$/.exec(item));
  const [name] = pairs.map((pair) => pair?.[1]);
  return pairs.every((pair) => pair?.[1] === name && isHttpUrl(pair?.[2] ?? ''));
}

/** The URL of a Durable Object is useless outside its deployment. */
function isHttpUrl(url: string): boolean {
  return isPeerUrl(url) && nameInUrl(url) === '';
}
