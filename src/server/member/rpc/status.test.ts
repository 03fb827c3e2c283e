import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { builtModule } from '../../../../test/support/testing/build.ts';
import type { Etcd, messages } from '../../../client/index.ts';
import { must } from '../../../shared/lib/assert.ts';
import type { Cluster } from '../../../testing/index.ts';
import type { RunningMember } from '../running_member.ts';
import { statusOf } from './status.ts';

const { createCluster } = await builtModule();

describe('a client that reaches one member', () => {
  let cluster: Cluster;
  let etcd: Etcd;
  let members: readonly messages.Member[];
  beforeAll(async () => {
    cluster = await createCluster();
    etcd = cluster.client();
    members = await etcd.cluster.memberList();
  });
  afterAll(() => cluster.close());

  const statusOf = (memberID: bigint) => etcd.call('/v3/maintenance/status', { memberID });

  it('gets the status of each member', async () => {
    const { revision } = await etcd.put('a').value('1');
    const found = await Promise.all(members.map(({ ID }) => statusOf(ID)));
    expect(found.map(({ header }) => header?.memberId)).toEqual(members.map(({ ID }) => ID));
    expect(new Set(found.map(({ leader }) => leader)).size).toBe(1);
    const leader = found.find(({ header, leader }) => header?.memberId === leader);
    expect(leader?.header?.revision).toBe(revision);
  });

  it('gets the quota, the storage version and an announced downgrade', async () => {
    expect(await statusOf(0n)).toMatchObject({
      version: '3.7.1',
      storageVersion: '3.7.0',
      dbSizeQuota: 2 * 1024 ** 3,
      downgradeInfo: { enabled: false, targetVersion: '' },
    });
    await etcd.maintenance.downgrade('ENABLE', '3.6');
    expect((await statusOf(0n)).downgradeInfo).toEqual({ enabled: true, targetVersion: '3.6.0' });
    await etcd.maintenance.downgrade('CANCEL', '');
  });

  it('learns that there is no such member', async () => {
    await expect(statusOf(5n)).rejects.toThrow('etcdserver: member not found');
  });

  it('moves the leadership through any member', async () => {
    for (const { ID: targetID } of members) {
      await etcd.call('/v3/maintenance/transfer-leadership', { targetID, forward: true });
      const { leader } = await statusOf(targetID);
      expect(leader).toBe(targetID);
    }
  });

  it('learns that a member does not respond', async () => {
    const name = must((await cluster.members)[0], 'a member');
    const stopped = must(
      members.find((member) => member.name === name),
      'its id',
    );
    await cluster.stop(name);
    // The client would retry in real time, until its own timeout.
    const asked = cluster.binding.fetch('http://etcd/v3/maintenance/status', {
      method: 'POST',
      body: JSON.stringify({ memberID: `${stopped.ID}` }),
    });
    await cluster.clock.advance(30_000);
    const response = await asked;
    expect(response.ok).toBe(false);
    expect(await response.text()).toMatch(/timed out/);
  });
});

it('tells a member of an earlier release from one that does not respond', async () => {
  const reply = { call: { code: 13, message: 'etcdserver: internal error' } };
  const member = {
    environment: { identity: { memberId: 1 }, links: { request: async () => reply } },
    node: { machine: { membership: { all: [{ id: 2n }] } } },
  } as unknown as RunningMember;
  await expect(statusOf(member, 2n)).rejects.toThrow('unknown method');
});
