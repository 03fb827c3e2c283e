import { describe, expect, it } from 'vitest';
import {
  failure,
  header,
  type Serve,
  Servers,
  well,
} from '../../test/support/client/fake_servers.ts';
import { EtcdLockHeldError } from './index.ts';

/** The oldest key below the name of the lock. */
const owner = (lease: string) => ({ header, kvs: [{ key: 'YQ==', lease, create_revision: '3' }] });

const methods = ({ asked }: Servers): string[] =>
  asked.map((each) => each.replace(/^a \/v3\//, ''));

describe('tryAcquire', () => {
  it('asks for no lease while another client holds the lock', async () => {
    const servers = new Servers({ a: () => owner('9') });
    const error = await failure(servers.open().lock('job').tryAcquire());
    expect(error).toBeInstanceOf(EtcdLockHeldError);
    expect(error).toMatchObject({ lock: 'job', message: 'another client holds the lock job' });
    expect(methods(servers)).toEqual(['kv/range']);
  });

  it.each([
    ['acquires the lock if the response to its transaction was lost', true],
    ['revokes its lease if another client was faster', false],
  ])('%s', async (_, wins) => {
    let lease = '';
    let transactions = 0;
    const serve: Serve = (path, body, init) => {
      if (path === '/v3/lease/grant') lease = body['ID'] ?? '';
      if (path !== '/v3/kv/txn') return well(path, body, init);
      if (transactions++ === 0) throw new TypeError('socket hang up');
      return { header, responses: [{ response_range: owner(wins ? lease : '9') }] };
    };
    const servers = new Servers({ a: serve });
    const etcd = servers.open();
    const attempt = etcd.namespace('n/').lock('job').tryAcquire();
    const taken = ['kv/range', 'lease/grant', 'kv/txn', 'kv/txn'];
    if (wins) {
      expect((await attempt).fencingToken).toBe(3);
      expect(methods(servers)).toEqual(taken);
    } else {
      await expect(attempt).rejects.toThrow(EtcdLockHeldError);
      expect(methods(servers)).toEqual([...taken, 'lease/revoke']);
    }
    etcd.close();
  });
});
