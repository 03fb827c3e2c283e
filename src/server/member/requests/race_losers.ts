import type { TxnRequest, TxnResponse } from '../../../shared/api/gen/rpc_pb.ts';
import { Compare_CompareTarget } from '../../../shared/api/gen/rpc_pb.ts';
import { raceLimits } from '../../../shared/config/calls/races.ts';
import { mapKey } from '../../../shared/lib/bytes.ts';
import { Cache } from '../../../shared/lib/lru_cache.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Node } from '../raft_node/node.ts';

/** The recent races for one key. */
interface Race {
  /** The losses since such a caller last won, and the times of the first and the last. */
  losses: number;
  firstLostMs: number;
  lostMs: number;
  /** The key's revision at this member's last win or loss. */
  revision: number;
  loggedMs: number;
}

const NO_RACE: Race = { losses: 0, firstLostMs: 0, lostMs: 0, revision: 0, loggedMs: -Infinity };

/**
 * Knows the keys for which a caller waits that this member cannot give a turn: a hand-written
 * transaction, the client of an earlier release, or any caller at another member. A busy client
 * leaves gaps for these, and otherwise writes at full speed.
 */
export class RaceLosers {
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #races = new Cache<Race>(raceLimits.crowdsMax, raceLimits.crowdBytesMax);

  constructor(environment: MemberEnvironment, node: Node) {
    this.#environment = environment;
    this.#node = node;
  }

  applied({ origin, command: { request }, response }: ApplyResult): void {
    if (request.case !== 'txn' || !response || this.#node.hasProposed(origin)) return;
    this.ended(request.value, response as TxnResponse);
  }

  /** Counts a transaction of such a caller. After a win, any other one loses and counts again. */
  ended(txn: TxnRequest, { succeeded }: TxnResponse): void {
    if (succeeded && this.#races.size === 0) return;
    const nowMs = this.#environment.nowMs();
    for (const key of keysOf(txn)) {
      const race = succeeded ? this.#races.get(key) : this.#raceOf(key);
      if (!race) continue;
      race.losses = succeeded ? 0 : lossesOf(race, nowMs) + 1;
      race.lostMs = nowMs;
      if (race.losses === 1) race.firstLostMs = nowMs;
    }
  }

  /** A caller of this member has won, so the other members need not know of the losers. */
  won(txn: TxnRequest, revision: number): void {
    for (const key of this.#races.size > 0 ? keysOf(txn) : []) {
      const race = this.#races.get(key);
      if (race) race.revision = revision;
    }
  }

  /** The pause that a winner should leave. It grows with each loss. Null: none has helped. */
  gapMs(key: string): number | null {
    const race = this.#races.get(key);
    if (!race || lossesOf(race, this.#environment.nowMs()) === 0) return 0;
    if (race.lostMs > race.firstLostMs + raceLimits.loserHelpedMs) return null;
    return Math.min(raceLimits.loserGapMsMax, raceLimits.loserGapMs * race.losses);
  }

  /**
   * Whether a transaction that has lost this key should take the log all the same. Only there do
   * the other members see it, and one of them may serve the winner.
   */
  needsLog(key: Uint8Array): boolean {
    const { machine } = this.#node;
    if (machine.membership.all.length === 1) return false;
    const [race, nowMs] = [this.#raceOf(mapKey(key)), this.#environment.nowMs()];
    const before = race.revision;
    race.revision = machine.reads.summary(key)?.modRevision ?? 0;
    if (before === 0 || before >= race.revision) return false;
    if (nowMs < race.loggedMs + raceLimits.loserLoggedMs) return false;
    race.loggedMs = nowMs;
    return true;
  }

  #raceOf(key: string): Race {
    const race = this.#races.get(key) ?? { ...NO_RACE };
    this.#races.set(key, race, key.length);
    return race;
  }
}

function lossesOf({ losses, lostMs }: Race, nowMs: number): number {
  return nowMs < lostMs + raceLimits.loserWaitsMs ? losses : 0;
}

/** The keys whose every change may defeat the transaction. */
function keysOf({ compare }: TxnRequest): string[] {
  const { CREATE, LEASE } = Compare_CompareTarget;
  return compare
    .slice(0, raceLimits.keysMax)
    .filter(({ target, rangeEnd }) => target !== CREATE && target !== LEASE && !rangeEnd.length)
    .map(({ key }) => mapKey(key));
}
