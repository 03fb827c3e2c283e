import { create, toBinary } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import {
  fakeJoinEnvironment,
  fakeMetaTable,
} from '../../../../test/support/member/fake_join_environment.ts';
import { MemberListResponseSchema } from '../../../shared/api/gen/rpc_pb.ts';
import type { Peer } from '../../settings/member_config.ts';
import { decodeFrame, encodeReply, type FrameReply } from '../../transport/frame.ts';
import { idFromUint64 } from '../identity.ts';
import { findOwnMemberId } from './find_member_id.ts';

/** Peer URLs by id, with a question mark after those of learners; or no list. */
type Answer = Record<number, string> | 'starting' | 'silent';

/** Members that serve member lists, in order. The last one repeats. */
class Rig {
  readonly waits: string[] = [];
  readonly asked: string[] = [];
  readonly #answers: Record<string, Answer[]>;

  constructor(answers: Record<string, Answer[]>) {
    this.#answers = answers;
  }

  arrive(self: Peer, exceptId: string | null = null) {
    const peers = Object.keys(this.#answers).map((name) => ({ name, url: `do://${name}` }));
    const env = fakeJoinEnvironment({
      meta: fakeMetaTable(new Map([['databaseId', 'mine']])),
      connect: ({ name }) => ({ request: async (body) => this.#answer(name, body) }),
      reportWaiting: (reason) => void this.waits.push(reason),
    });
    return findOwnMemberId(self, [...peers, self], exceptId, env);
  }

  #answer(name: string, body: Uint8Array): Uint8Array {
    this.asked.push(name);
    expect(decodeFrame(body)).toEqual({
      sender: { clusterId: '', memberId: '', databaseId: 'mine' },
      body: { kind: 'members' },
    });
    const left = this.#answers[name] ?? [];
    const answer = (left.length > 1 ? left.shift() : left[0]) ?? 'silent';
    if (answer === 'silent') throw new Error(`${name} is away`);
    const sender = { clusterId: 'c', memberId: name, databaseId: name };
    const reply: FrameReply = { sender, status: 'ok', reason: 'not yet', messages: [], call: null };
    if (answer === 'starting') return encodeReply({ ...reply, status: 'starting' });
    const members = Object.entries(answer).map(([id, url]) => ({
      ID: BigInt(id),
      name: '',
      peerURLs: [url.replace(/\?$/, '')],
      isLearner: url.endsWith('?'),
    }));
    const list = create(MemberListResponseSchema, { header: { clusterId: 255n }, members });
    return encodeReply({
      ...reply,
      call: { response: toBinary(MemberListResponseSchema, list) },
    });
  }
}

const SELF = { name: 'm4', url: 'do://m4' };

it('a member that was added finds its id by its URL', async () => {
  const rig = new Rig({ m1: [{ 1: 'do://m1', 4: 'do://m4?location=weur' }] });
  expect(await rig.arrive(SELF)).toEqual({
    arrived: true,
    clusterId: idFromUint64(255n),
    memberId: idFromUint64(4n),
    members: [
      { id: idFromUint64(1n), name: 'm1', url: 'do://m1' },
      { id: idFromUint64(4n), name: 'm4', url: 'do://m4?location=weur' },
    ],
  });
  expect(rig.waits).toEqual([]);
});

it('it finds out whether it is a learner', async () => {
  const answer = { 1: 'do://m1', 4: 'do://m4?', 5: 'do://m5' };
  const learnerOf = async (self: Peer) => (await new Rig({ m1: [answer] }).arrive(self)).learner;
  expect(await learnerOf(SELF)).toBe(true);
  expect(await learnerOf({ name: 'm5', url: 'do://m5' })).toBeUndefined();
});

it('it queries each peer until one lists it', async () => {
  const rig = new Rig({
    m1: ['silent'],
    m2: ['starting', { 1: 'do://m1' }, { 1: 'do://m1', 4: 'do://m4' }],
  });
  const { memberId } = await rig.arrive(SELF);
  expect(memberId).toBe(idFromUint64(4n));
  expect(rig.waits).toEqual([
    'waiting for the members of the cluster: not yet',
    'waiting to be added: no member of the cluster has the peer URL do://m4',
  ]);
  expect(rig.asked.join(' ')).toBe('m1 m2 m1 m2 m1 m2');
});

it('it ignores an id that it must not use', async () => {
  const rig = new Rig({ m1: [{ 3: 'do://m4' }, { 5: 'do://m4' }] });
  expect((await rig.arrive(SELF, idFromUint64(3n))).memberId).toBe(idFromUint64(5n));
  expect(rig.waits).toHaveLength(1);
});

it('URLs of other deployments have to be equal', async () => {
  const rig = new Rig({ m1: [{ 4: 'http://d:2380' }, { 4: 'http://d:2381' }] });
  const { memberId } = await rig.arrive({ name: 'm4', url: 'http://d:2381' });
  expect(memberId).toBe(idFromUint64(4n));
  expect(rig.waits).toHaveLength(1);
});

it('it does not query itself, even if the settings have only its URL', async () => {
  const rig = new Rig({ m4: ['silent'], m1: [{ 4: 'do://m4' }] });
  const { memberId } = await rig.arrive({ name: 'otherwise', url: 'do://m4' });
  expect(memberId).toBe(idFromUint64(4n));
  expect(rig.asked).toEqual(['m1']);
});
