import type { MemberEnvironment } from '../../../src/server/member/environment.ts';
import type { ClusterIdentity } from '../../../src/server/member/identity.ts';
import { MemberDirectory } from '../../../src/server/member/peers/member_directory.ts';
import { PeerStats } from '../../../src/server/member/platform/peer_stats.ts';
import { type MemberConfig, memberConfig } from '../../../src/server/settings/member_config.ts';
import type { MemberDisk } from '../../../src/server/storage/member_disk.ts';
import type { FrameBody, FrameReply } from '../../../src/server/transport/frame.ts';
import { type Prng, seededPrng } from '../../../src/shared/lib/prng.ts';

interface Timer {
  readonly atMs: number;
  readonly callback: () => void;
}

/** The environment for tests of single parts, with a clock that only the test advances. */
export class FakeEnvironment implements MemberEnvironment {
  readonly config: MemberConfig;
  readonly identity: ClusterIdentity;
  readonly prng: Prng;
  readonly peers: MemberEnvironment['peers'];
  readonly peerStats = new PeerStats();
  signedTokens: MemberEnvironment['signedTokens'] = null;
  readonly backupBucket = null;
  backupOwner = () => '0123456789abcdef';
  /** The time of all clocks. */
  timeMs = 0;
  timers: Timer[] = [];
  /** When the platform would wake the member. */
  wakeupMs: number | null = null;
  /** The log, as `level: message`. */
  readonly logged: string[] = [];
  hasLeft = false;
  /** Responds to requests to peers. */
  respond: (to: string, body: FrameBody) => Promise<FrameReply> = async (to) => {
    throw new Error(`there is no link to ${to}`);
  };
  readonly links: MemberEnvironment['links'] = {
    send: () => {},
    sendSnapshot: () => {},
    request: (to, body) => this.respond(to, body),
  };

  constructor(config: Partial<MemberConfig> = {}, identity: Partial<ClusterIdentity> = {}) {
    const defaults = memberConfig('test/m1', {
      ALLOW_NONE_AUTHENTICATION: 'yes',
      EDGETCD_FEATURE_DELAY: '0',
    });
    this.config = { ...defaults, ...config };
    this.identity = { clusterId: 'c', memberId: '1', members: [], ...identity };
    this.prng = seededPrng(1);
    const directory = new MemberDirectory(this.identity, this.config.addresses);
    this.peers = { directory, follow: (membership) => directory.follow(membership) };
  }

  /** The values that parts have saved. There is no other disk. */
  readonly saved = new Map<string, Uint8Array>();
  readonly disk = {
    loadValue: (name: string) => this.saved.get(name) ?? null,
    saveValue: (name: string, value: Uint8Array) => void this.saved.set(name, value),
  } as MemberDisk;

  nowMs(): number {
    return this.timeMs;
  }

  wallClockMs(): number {
    return this.timeMs;
  }

  trustedNowMs(): number | null {
    return this.timeMs;
  }

  databaseClockMs(): number {
    return this.timeMs;
  }

  setAlarm(): void {}

  setWakeup(atMs: number | null): void {
    this.wakeupMs = atMs;
  }

  setTimer(callback: () => void, ms: number): () => void {
    const timer = { atMs: this.timeMs + ms, callback };
    this.timers.push(timer);
    return () => {
      if (this.timers.includes(timer)) this.timers.splice(this.timers.indexOf(timer), 1);
    };
  }

  nextSlice(callback: () => void, restMs = 0): void {
    this.setTimer(callback, restMs);
  }

  soon(callback: () => void): void {
    queueMicrotask(callback);
  }

  defer(callback: () => void): void {
    this.setTimer(callback, 0);
  }

  log(level: string, message: string): void {
    this.logged.push(`${level}: ${message}`);
  }

  fatal(error: Error): void {
    throw error;
  }

  left(): void {
    this.hasLeft = true;
  }

  /** Runs the next timer that is due by then. Returns false if there is none. */
  #runNext(endMs: number): boolean {
    const [next] = [...this.timers].sort((a, b) => a.atMs - b.atMs);
    if (next === undefined || next.atMs > endMs) return false;
    this.timers = this.timers.filter((timer) => timer !== next);
    this.timeMs = Math.max(this.timeMs, next.atMs);
    next.callback();
    return true;
  }

  /** Advances the clock and runs all timers that are due. */
  advance(ms: number): void {
    const endMs = this.timeMs + ms;
    while (this.#runNext(endMs));
    this.timeMs = endMs;
  }

  /** Like {@link advance}, but lets all promises settle before each timer. */
  async pass(ms: number): Promise<void> {
    const endMs = this.timeMs + ms;
    do await settled();
    while (this.#runNext(endMs));
    this.timeMs = endMs;
    await settled();
  }

  /** Runs the next timer, whenever it is due, and lets all promises settle. */
  async fireNext(): Promise<void> {
    this.#runNext(Number.POSITIVE_INFINITY);
    await settled();
  }
}

/** Resolves when all pending promise callbacks have run. */
export function settled(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}
