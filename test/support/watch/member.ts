import type { ApplyResult } from '../../../src/server/state/apply_result.ts';
import { SnapshotReceiver } from '../../../src/server/state/snapshot.ts';
import { StateMachine } from '../../../src/server/state/state_machine.ts';
import { MemoryTableStore } from '../../../src/server/state/store/memory_store.ts';
import { WatchHub } from '../../../src/server/watch/watch_hub.ts';
import type { Event } from '../../../src/shared/api/gen/kv_pb.ts';
import { limits } from '../../../src/shared/config.ts';
import { eventsFrom } from '../state/events.ts';
import { Single } from '../state/single.ts';
import type { ClientHost } from './client.ts';

type Apply = Parameters<Single['apply']>[0];

/**
 * A follower: `leader` writes entries, which are applied here later, one by one or by a snapshot.
 * The test controls the event loop.
 */
export class Member implements ClientHost {
  readonly leader = new Single();
  /** All events by revision, which the watchers must see. */
  readonly history = new Map<number, readonly Event[]>();
  readonly #watchersMax: number;
  readonly #log: Uint8Array[] = [];
  readonly #store = new MemoryTableStore();
  #machine = this.#openMachine();
  #hub: WatchHub;
  #soon: (() => void)[] = [];
  #later: (() => void)[] = [];
  #sequence = 0;

  constructor(watchersMax: number = limits.watchersMax) {
    this.#watchersMax = watchersMax;
    this.#hub = this.#newHub();
  }

  get hub(): WatchHub {
    return this.#hub;
  }

  get machine(): StateMachine {
    return this.#machine;
  }

  revision(): number {
    return this.machine.revision;
  }

  get lag(): number {
    return this.#log.length - this.machine.appliedIndex;
  }

  defer(callback: () => void): void {
    this.#later.push(callback);
  }

  /** Writes at the leader. */
  write(request: Apply): ApplyResult | null {
    const data = this.leader.encode(request, 1, ++this.#sequence);
    this.#log.push(data);
    const result = this.leader.applyData(data);
    if (result && result.changes.length > 0) {
      const [batch] = eventsFrom(this.leader.machine, result.revision, true);
      this.history.set(result.revision, batch?.events ?? []);
    }
    return result;
  }

  /** Applies entries here, in one turn. */
  apply(count = this.lag): void {
    const results: ApplyResult[] = [];
    for (let i = 0; i < count && this.lag > 0; i++) {
      const index = this.machine.appliedIndex + 1;
      const data = this.#log[index - 1] as Uint8Array;
      const result = this.machine.apply({ index, term: 1, data });
      if (result) results.push(result);
    }
    if (this.machine.needsFlush()) this.machine.flush();
    for (const result of results) this.hub.applied(result);
    this.#endOfEvent();
  }

  /** Installs a snapshot of the leader's state. */
  install(): void {
    if (this.lag === 0) return;
    const receiver = new SnapshotReceiver(this.#store);
    for (const chunk of this.leader.snapshotChunks()) receiver.write(chunk);
    receiver.finish();
    this.#store.stageInstall();
    this.#machine = this.#openMachine();
    this.hub.restored();
    this.#endOfEvent();
  }

  /**
   * Starts another instance from the rows. Applied entries that were not flushed are applied again.
   */
  restart(flushed: boolean): void {
    if (flushed) this.#machine.flush();
    this.#machine = this.#openMachine();
    this.#soon = [];
    this.#later = [];
    this.#hub = this.#newHub();
  }

  /** Runs one event of the event loop. @returns false when there is none */
  step(): boolean {
    const task = this.#later.shift();
    if (task === undefined) return false;
    task();
    this.#endOfEvent();
    return true;
  }

  /** Runs events until none is left. */
  settle(): void {
    this.#endOfEvent();
    for (let steps = 0; this.step(); steps++) {
      if (steps > 100_000) throw new Error('the hub is never done');
    }
  }

  #openMachine(): StateMachine {
    return new StateMachine(this.#store, {
      memory: limits,
      needsPrevKv: (name) => this.#hub.wantsPrevious(name),
    });
  }

  #newHub(): WatchHub {
    return new WatchHub({
      source: () => this.machine,
      watchersMax: this.#watchersMax,
      bufferBytesMax: limits.watchBufferBytesMax,
      soon: (callback) => this.#soon.push(callback),
      nextSlice: (callback) => this.defer(callback),
    });
  }

  #endOfEvent(): void {
    for (let task = this.#soon.shift(); task !== undefined; task = this.#soon.shift()) task();
  }
}
