import { create, toBinary } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import {
  fakeJoinEnvironment,
  fakeMetaTable,
} from '../../../../test/support/member/fake_join_environment.ts';
import { MemberListResponseSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import { Database } from '../../../testing/sql/database.ts';
import { StorageLossError } from '../../raft/storage_loss.ts';
import { writeInitialState } from '../../state/member_commands.ts';
import { tombstone } from '../../state/mvcc/key_version.ts';
import { encodeVersion } from '../../state/mvcc/version_codec.ts';
import { MemoryTableStore } from '../../state/store/memory_store.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import { Sql, type SqlValue } from '../../storage/sql.ts';
import { encodeReply } from '../../transport/frame.ts';
import { idFromUint64 } from '../identity.ts';
import { recordedUsage, recordUsage } from '../platform/usage_row.ts';
import { Readmission, wipeIfReadmitted } from './readmission.ts';

const OWN_URL = 'do://m2';

const member = (id: bigint, url: string) => {
  const nothing = { name: '', clientUrls: [], isLearner: false };
  return { ...nothing, id, peerUrls: [url] };
};

/** m2, which was member 2 of a cluster with 1 and 3. The others list the members in `listed`. */
class Member {
  readonly rows = new Map<string, SqlValue>([['databaseId', 'd']]);
  /** The URLs of the members that it queried, its writes, and its restarts. */
  readonly steps: string[] = [];
  readonly readmission: Readmission;
  listed: readonly (readonly [id: bigint, url: string])[] = [];
  nowMs = 0;

  constructor() {
    const state = new MemoryTableStore();
    const urls = ['do://m1', OWN_URL, 'do://m3'];
    const founders = urls.map((url, at) => member(BigInt(at + 1), url));
    writeInitialState(state, { index: 1, term: 0 }, founders);
    this.readmission = new Readmission(
      fakeJoinEnvironment({
        meta: fakeMetaTable(this.rows),
        state,
        connect: ({ url }) => ({ request: async () => this.#reply(url) }),
        nowMs: () => this.nowMs,
        sync: async () => void this.steps.push(`sync: ${this.rows.has('added')}`),
        restart: () => void this.steps.push('restart'),
      }),
    );
  }

  /** Reports a frame of a peer. @returns the next steps of the member */
  async frameReceived(): Promise<readonly string[]> {
    const before = this.steps.length;
    this.readmission.frameReceived();
    await new Promise((resolve) => setTimeout(resolve));
    return this.steps.slice(before);
  }

  #reply(url: string): Uint8Array {
    this.steps.push(url);
    const members = this.listed.map(([ID, at]) => ({ ID, name: '', peerURLs: [at] }));
    const list = create(MemberListResponseSchema, { header: { clusterId: 9n }, members });
    const call = { response: toBinary(MemberListResponseSchema, list) };
    const sender = { clusterId: '', memberId: '1', databaseId: '' };
    return encodeReply({ sender, status: 'ok', reason: '', messages: [], call });
  }
}

describe('readmission', () => {
  it("is not needed if an earlier release took the mark of etcd's restore for damage", () => {
    const reasonAfter = (revision: number) => {
      const state = new MemoryTableStore();
      const mark = { ...tombstone(EMPTY_BYTES, 102, 0, null), deleted: false };
      state.put('kv', [{ key: EMPTY_BYTES, value: encodeVersion(mark) }]);
      const record = `damaged (the table value has no row for revision ${revision}.0): remove`;
      const meta = fakeMetaTable(new Map([['damaged', record]]));
      return new Readmission(fakeJoinEnvironment({ meta, state })).reason;
    };
    expect(reasonAfter(102)).toBeNull();
    expect(reasonAfter(103)).toContain('damaged');
  });

  it('does nothing for a member that was not removed', async () => {
    const m2 = new Member();
    m2.listed = [[4n, OWN_URL]];
    expect(await m2.frameReceived()).toEqual([]);
  });

  it('stores the new id of a removed member, and then restarts it', async () => {
    const m2 = new Member();
    m2.readmission.recordRemoval(null);
    m2.listed = [[1n, 'do://m1']];
    expect(await m2.frameReceived()).toEqual(['do://m1', 'do://m3']);
    m2.listed = [[4n, `${OWN_URL}?location=weur`]];
    expect(await m2.frameReceived()).toEqual([]); // The last query was too recent.
    m2.nowMs += 1_000;
    expect(await m2.frameReceived()).toEqual(['do://m1', 'sync: true', 'restart']);
    const added = JSON.parse(String(m2.rows.get('added')));
    expect(added).toMatchObject({ arrived: true, memberId: idFromUint64(4n) });
  });

  it('gives a database that has lost rows a new id, and waits for a new member id', async () => {
    const m2 = new Member();
    m2.readmission.recordLoss(new StorageLossError('its log is short'));
    expect(m2.readmission.reason).toMatch(/^its log is short\. .* remove it and add it again$/);
    expect(m2.rows.get('lostData')).toBe(m2.readmission.reason);
    expect(m2.rows.get('databaseId')).not.toBe('d');
    m2.listed = [[2n, OWN_URL]];
    await m2.frameReceived();
    expect(m2.steps).toEqual(['sync: false', 'do://m1', 'restart', 'do://m3']);
    m2.nowMs += 1_000;
    m2.listed = [[4n, OWN_URL]];
    expect(await m2.frameReceived()).toEqual(['do://m1', 'sync: true', 'restart']);
  });

  it('keeps the rows of a member whose cluster was replaced, even if it is added', async () => {
    const m2 = new Member();
    expect(m2.readmission.recordRemoval('c9')).toMatch(/^a recovery has replaced .* cluster c9/);
    m2.listed = [[4n, OWN_URL]];
    expect(await m2.frameReceived()).toEqual([]);
  });

  it('keeps the rows while a peer lists the member under its old id', async () => {
    const m2 = new Member();
    m2.readmission.recordRemoval(null);
    m2.listed = [[2n, OWN_URL]];
    expect(await m2.frameReceived()).toEqual(['do://m1', 'do://m3']);
    expect(m2.rows.has('added')).toBe(false);
  });
});

it('a new database keeps the usage of the object, which the platform bills', () => {
  const database = new Database();
  const sql = new Sql(database);
  const meta = new MetaTable(sql);
  meta.set('added', '{"memberId":"4"}');
  meta.set('removed', 1);
  recordUsage(sql, 'much');
  const transactionSync = <T>(body: () => T) => database.transaction(body);
  wipeIfReadmitted(sql, { transactionSync, sync: () => Promise.resolve() }, 'edgetcd/m2');
  expect([meta.text('arrival'), meta.number('removed')]).toEqual(['{"memberId":"4"}', null]);
  expect(recordedUsage(sql)).toBe('much');
});
