import { describe, expect, it } from 'vitest';
import { entry } from '../../../test/support/raft/cluster.ts';
import {
  append,
  appendReply,
  B,
  C,
  D,
  installSnapshot,
  logOfTerms,
  ME,
  ofType,
  Solo,
  voteReply,
  voteRequest,
} from '../../../test/support/raft/solo.ts';
import { type Prng, seededPrng } from '../../shared/lib/prng.ts';
import { encodeConfChange } from './conf_change_codec.ts';
import { votersOnly } from './configuration.ts';
import { type Entry, EntryKind, type Message } from './message.ts';
import { StorageLossError } from './storage_loss.ts';

/** Generates random messages of peers, close enough to valid ones to be accepted now and then. */
class RandomPeer {
  readonly #prng: Prng;
  readonly #solo: Solo;

  constructor(seed: number, solo: Solo) {
    this.#prng = seededPrng(seed);
    this.#solo = solo;
  }

  upTo(max: number): number {
    return Math.floor(this.#prng.next() * (max + 1));
  }

  #any<T>(items: readonly T[]): T {
    return items[this.upTo(items.length - 1)] as T;
  }

  #near(value: number): number {
    return this.upTo(19) === 0 ? 2 ** 53 - 1 : Math.max(0, value + this.upTo(4) - 2);
  }

  message(): Message {
    const { term, lastIndex, commit } = this.#solo.status;
    const sender = { from: this.#any([B, C, D]), term: this.#near(term), epoch: this.upTo(3) };
    const { from, epoch } = sender;
    const at = { index: this.#near(lastIndex), term: this.#near(term) };
    const flag = () => this.upTo(1) === 1;
    const other = { ...sender, to: ME };
    const make: readonly (() => Message)[] = [
      () => {
        const prevIndex = this.#near(this.#any([commit, lastIndex]));
        const [prevTerm, round, quiesce] = [this.#near(term), this.#near(5), flag()];
        const more = { prevIndex, prevTerm, commit: this.#near(commit), round, quiesce };
        return append({ ...sender, ...more, entries: this.#entries(prevIndex) });
      },
      () => {
        const [round, accepted, hasWatchers] = [this.#near(5), flag(), flag()];
        const hint = { hintIndex: this.#near(lastIndex), hintTerm: this.#near(term) };
        return appendReply({ ...sender, round, accepted, hasWatchers, index: at.index, ...hint });
      },
      () => {
        const log = { lastIndex: at.index, lastTerm: at.term };
        return voteRequest({ ...sender, pre: flag(), transfer: flag(), ...log });
      },
      () => voteReply({ ...sender, pre: flag(), granted: flag() }),
      () => {
        const voters = [this.#any([ME, B]), this.#any([B, C]), this.#any([C, D])];
        const confState = { ...votersOnly(voters), learners: flag() ? [] : [D], autoLeave: flag() };
        return installSnapshot(at.index, at.term, { ...sender, snapshot: { ...at, confState } });
      },
      () => ({ ...other, type: 'timeoutNow' }),
      () => ({ ...other, type: 'read', id: this.upTo(3) }),
      () => ({ ...other, type: 'readReply', id: 2 ** 32 + this.upTo(3), index: at.index }),
      () => ({ ...other, type: 'propose', proposals: [Uint8Array.of(1)] }),
      () => ({ ...other, type: 'commit', commit: at.index }),
      () => ({ ...other, type: 'transfer', transferee: this.#any([ME, from]) }),
      () => {
        const match = this.upTo(lastIndex);
        const claims = { knownEpoch: epoch, match, matchTerm: 0, lastIndex: 2 ** 53 - 1 };
        return { ...other, type: 'lossNotice', ...claims };
      },
    ];
    return this.#any(make)();
  }

  #entries(prevIndex: number): Entry[] {
    const { term } = this.#solo.status;
    return Array.from({ length: this.upTo(3) }, (_, at) => {
      const index = prevIndex + at + 1 + (this.upTo(9) === 0 ? 1 : 0);
      if (this.upTo(5) > 0) return entry(index, this.#near(term), 'x');
      const changes = [{ type: this.#any(['addVoter', 'remove'] as const), id: D }];
      const data = encodeConfChange({ transition: 'auto', changes });
      const cut = this.upTo(1) * data.length;
      return { index, term, kind: EntryKind.confChange, data: data.subarray(0, cut) };
    });
  }
}

describe('a member handles arbitrary messages from its peers', () => {
  it.each(['follower', 'leader'])('as %s', (role) => {
    let losses = 0;
    for (let seed = 1; seed <= 250; seed++) {
      const start = { log: logOfTerms(1, 1, 2, 2), applied: 2, commit: 3, epoch: 3 };
      const solo = role === 'leader' ? Solo.leader(start) : new Solo(start);
      const peer = new RandomPeer(seed, solo);
      for (let step = 0; step < 40; step++) {
        const messages = Array.from({ length: 1 + peer.upTo(2) }, () => peer.message());
        try {
          solo.receive(...messages);
          if (peer.upTo(3) === 0) solo.wait(peer.upTo(2_000));
        } catch (error) {
          if (error instanceof StorageLossError) {
            losses++;
            break;
          }
          throw new Error(`seed ${seed}: ${error} after ${JSON.stringify(messages)}`);
        }
      }
    }
    expect(losses).toBeGreaterThan(0);
  });
});

describe('a peer that lost acknowledged entries', () => {
  function leaderWithCopies(): Solo {
    const solo = Solo.leader({ log: logOfTerms(1, 1) });
    solo.settle(B, C);
    return solo;
  }

  const notices = (messages: readonly Message[]) => ofType('lossNotice', messages);

  it('receives a notice and no longer counts, while the others continue', () => {
    const solo = leaderWithCopies();
    const [heartbeat] = ofType('append', solo.wait(100));
    const round = heartbeat?.round ?? 0;
    const refusal = { accepted: false, index: 3, hintIndex: 1, hintTerm: 1, round, term: 2 };
    const sent = solo.receive(appendReply({ ...refusal, epoch: 2 }));
    expect(notices(sent)).toMatchObject([{ to: B, knownEpoch: 2, match: 3 }]);
    expect(solo.status.progress.get(B)?.match).toBe(0);
    const claim = appendReply({ term: 2, epoch: 2, index: 4, round });
    solo.member.step({ type: 'propose', proposals: [{ kind: 0, data: Uint8Array.of(1) }] });
    solo.receive(claim);
    expect(solo.status.commit).toBe(3);
    solo.receive(appendReply({ ...claim, from: C, epoch: 1 }));
    expect(solo.status.commit).toBe(4);
    expect(notices(solo.wait(100))).toHaveLength(1);
  });

  it('is not suspected after a late rejection or a restart', () => {
    const solo = leaderWithCopies();
    const late = { accepted: false, index: 2, hintIndex: 1, hintTerm: 1, round: 1, term: 2 };
    expect(notices(solo.receive(appendReply(late)))).toEqual([]);
    const [heartbeat] = ofType('append', solo.wait(100));
    const again = { term: 2, epoch: 2, index: 3, round: heartbeat?.round ?? 0 };
    expect(notices(solo.receive(appendReply(again)))).toEqual([]);
    expect(solo.status.progress.get(B)?.match).toBe(3);
  });

  it('is informed of the end of the log if it acknowledges more', () => {
    const solo = leaderWithCopies();
    const sent = solo.receive(appendReply({ term: 2, index: 9 }));
    expect(notices(sent)).toMatchObject([{ to: B, lastIndex: 3 }]);
  });
});

describe('a member with rows older than its acknowledgements', () => {
  const solo = () => new Solo({ log: logOfTerms(1, 1, 2), commit: 2, applied: 2, epoch: 3 });
  const notice = { from: B, to: ME, term: 2, epoch: 1, type: 'lossNotice' } as const;
  const nothing = { knownEpoch: 3, match: 3, matchTerm: 2, lastIndex: 3 };
  const taking = (message: Message) => () => void solo().receive(message);

  it('detects the loss by its epoch, its log, or a leader without its committed entries', () => {
    expect(taking({ ...notice, ...nothing })).not.toThrow();
    expect(taking({ ...notice, ...nothing, term: 1, match: 4 })).not.toThrow();
    expect(taking({ ...notice, ...nothing, knownEpoch: 4 })).toThrow(/instance 4, and this is 3/);
    expect(taking({ ...notice, ...nothing, match: 4 })).toThrow(/entry 4, .* ends at 3/);
    expect(taking({ ...notice, ...nothing, matchTerm: 0 })).not.toThrow();
    expect(taking({ ...notice, ...nothing, matchTerm: 1 })).toThrow(/its entry 3 is not the one/);
    expect(taking({ ...notice, ...nothing, lastIndex: 1 })).toThrow(
      /entry 2 is committed here and not/,
    );
    const other = append({ term: 3, prevIndex: 1, prevTerm: 1, entries: [entry(2, 3)] });
    expect(taking(other)).toThrow(/entry 2 is committed here and not/);
  });

  it('is informed by any member that knows a later epoch', () => {
    const member = solo();
    member.receive(voteRequest({ epoch: 5 }));
    const sent = member.receive(voteRequest({ epoch: 4 }));
    expect(sent).toMatchObject([{ type: 'lossNotice', to: B, knownEpoch: 5, match: 0 }]);
  });
});
