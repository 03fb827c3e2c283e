import { describe, expect, it } from 'vitest';
import { FakeEnvironment, settled } from '../../../../test/support/member/fake_environment.ts';
import type { EtcdError } from '../../../shared/api/errors/error.ts';
import type { Node } from './node.ts';
import { Readiness } from './readiness.ts';

/** A node with just the status that readiness depends on. */
class Rig {
  leader: string | null = null;
  commit: number;
  readonly readiness: Readiness;
  readonly answers: (string | null)[] = [];
  #confirm: ((error: EtcdError | null) => void) | null = null;
  #apply: ((error: EtcdError | null) => void) | null = null;
  readonly #environment: FakeEnvironment;

  constructor(log: { lastIndex: number; commit: number }, quiesceAfterMs = 0) {
    this.commit = log.commit;
    const status = () => ({
      raft: { lastIndex: log.lastIndex, commit: this.commit, leader: this.leader },
    });
    const node = {
      get status() {
        return status();
      },
      guard: (work: () => void) => work(),
      barrier: (_timeoutMs: number, done: (error: EtcdError | null) => void) => {
        this.#confirm = done;
      },
      whenApplied: (index: number, done: (error: EtcdError | null) => void) => {
        expect(index).toBe(log.lastIndex);
        this.#apply = done;
      },
    };
    this.#environment = new FakeEnvironment({ quiesceAfterMs });
    this.readiness = new Readiness(this.#environment, node as unknown as Node);
    this.call();
  }

  call(): void {
    this.readiness.hold((reason) =>
      this.answers.push(reason?.replace(/^the member has /, '') ?? null),
    );
  }

  async confirm(): Promise<void> {
    this.#confirm?.(null);
    await settled();
  }

  async apply(): Promise<void> {
    this.#apply?.(null);
    await settled();
  }

  waitForTooLong(): Promise<void> {
    return this.#environment.fireNext();
  }
}

const NO_LEADER = expect.stringMatching(/^restarted and finds no leader/);
const CATCHING_UP = 'restarted and is catching up with the leader';

describe('a restarted member', () => {
  it('delays its clients until a leader confirms the commit index', async () => {
    const rig = new Rig({ lastIndex: 9, commit: 9 });
    await rig.apply();
    expect(rig.answers).toEqual([]);
    await rig.confirm();
    rig.call();
    expect(rig.answers).toEqual([null, null]);
  });

  it('serves without a leader if its whole log is committed', async () => {
    const rig = new Rig({ lastIndex: 9, commit: 9 });
    await rig.waitForTooLong();
    expect(rig.answers).toEqual([]);
    await rig.apply();
    expect(rig.answers).toEqual([null]);
  });

  it('rejects requests without a leader if its last entries may not be committed', async () => {
    const rig = new Rig({ lastIndex: 9, commit: 8 });
    await rig.waitForTooLong();
    rig.call();
    expect(rig.answers).toEqual([NO_LEADER, NO_LEADER]);
    // A leader has confirmed that the entries are committed, and has then disconnected.
    rig.commit = 9;
    await rig.waitForTooLong();
    await rig.apply();
    rig.call();
    expect(rig.answers.at(-1)).toBeNull();
  });

  it('rejects requests while it is far behind a leader', async () => {
    const rig = new Rig({ lastIndex: 9, commit: 9 });
    rig.leader = 'm2';
    await rig.waitForTooLong();
    expect(rig.answers).toEqual([CATCHING_UP]);
    await rig.confirm();
    rig.call();
    expect(rig.answers.at(-1)).toBeNull();
  });

  it('does not wait for a leader if the cluster quiesces', async () => {
    const rig = new Rig({ lastIndex: 9, commit: 9 }, 5_000);
    await rig.apply();
    expect(rig.answers).toEqual([null]);
  });

  it('rejects requests until it has joined', async () => {
    for (const quiesceAfterMs of [0, 5_000]) {
      const rig = new Rig({ lastIndex: 0, commit: 0 }, quiesceAfterMs);
      await rig.apply();
      await rig.waitForTooLong();
      expect(rig.answers).toEqual([
        'the member joins, and waits for a leader to send it the state',
      ]);
    }
  });
});
