import { limits } from '../../../shared/config.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import type { Change } from '../../state/mvcc/change.ts';
import type { StateMachine } from '../../state/state_machine.ts';
import { WatchHub } from '../../watch/watch_hub.ts';
import type { ReaderEnvironment, ReaderNode } from '../raft_node/reader_node.ts';
import type { ResponseHeaders } from '../raft_node/response_headers.ts';
import { ProgressNotifier } from './watch_progress.ts';

/** How often a delayed compaction checks whether the watches still need its rows. */
const CHECK_MS = 100;

/** Notifies the watches of a member: of applied entries, snapshots and changed permissions. */
export class Watching {
  readonly hub: WatchHub;
  readonly streams: ProgressNotifier;
  readonly #environment: ReaderEnvironment;
  readonly #node: ReaderNode;
  /** The compact revision before the latest entry. */
  #compactRevision: number;
  /** The last known revision of users, roles and permissions, and below, whether they apply. */
  #authRevision: number;
  #authEnabled: boolean;

  constructor(environment: ReaderEnvironment, node: ReaderNode, headers: ResponseHeaders) {
    this.#environment = environment;
    this.#node = node;
    this.#compactRevision = this.#machine.compactRevision;
    const { revision, enabled } = this.#machine.auth;
    this.#authRevision = revision;
    this.#authEnabled = enabled;
    this.hub = new WatchHub({
      source: () => this.#machine,
      watchersMax: environment.config.watchesMax,
      bufferBytesMax: environment.config.memory.watchBufferBytesMax,
      // History is part of the state: if it cannot be read, the member stops.
      soon: (callback) => environment.soon(() => node.guard(callback)),
      nextSlice: (callback) => environment.nextSlice(() => node.guard(callback)),
    });
    this.streams = new ProgressNotifier(environment, node, headers);
  }

  /** Call it for each applied entry, in order. */
  applied(result: ApplyResult): void {
    // First, so that no change under the new permissions is sent under the old ones.
    this.#recheck();
    this.hub.applied(result);
    if (result.command.request.case === 'compaction') this.#delayCompaction();
  }

  sliceApplied(changes: readonly Change[]): void {
    this.hub.sliceApplied(changes);
  }

  /** A snapshot has replaced the state. */
  restored(): void {
    this.#recheck();
    this.hub.restored();
  }

  get #machine(): StateMachine {
    return this.#node.machine;
  }

  /** Keeps the compacted rows for a while if a large revision that is being sent needs them. */
  #delayCompaction(): void {
    const after = this.#compactRevision;
    const upTo = this.#machine.compactRevision;
    this.#compactRevision = upTo;
    const release = this.#machine.pin();
    const check = (leftMs: number): void => {
      if (leftMs <= 0 || !this.hub.needsHistory(after, upTo)) release();
      else this.#environment.setTimer(() => check(leftMs - CHECK_MS), CHECK_MS);
    };
    check(limits.watchCompactionDelayMs);
  }

  #recheck(): void {
    const { revision, enabled } = this.#machine.auth;
    if (revision === this.#authRevision && enabled === this.#authEnabled) return;
    this.#authRevision = revision;
    this.#authEnabled = enabled;
    this.streams.recheckPermissions();
  }
}
