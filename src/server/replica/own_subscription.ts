import type { Subscription } from '../../shared/api/feed.ts';
import { replicaObject } from '../../shared/api/placement/replicas.ts';
import { widened } from '../member/feed/prefixes.ts';
import { decodeSubscriptions, encodeSubscriptions } from '../state/subscriptions.ts';
import type { ReplicaEnvironment } from './environment.ts';

/**
 * The subscription that a replica wants at its parent. It only widens until it ends, so the version
 * that the parent has covers every watch that was accepted under it.
 */
export class OwnSubscription {
  readonly #environment: ReplicaEnvironment;
  #wanted: Subscription;
  #saved: Subscription;

  constructor(environment: ReplicaEnvironment) {
    this.#environment = environment;
    const none = { replica: replicaObject(environment.place), number: 0, prefixes: [] };
    this.#saved = decodeSubscriptions(environment.disk.loadValue('subscription'))[0] ?? none;
    this.#wanted = this.#saved;
  }

  /** Null while the replica wants none. */
  get wanted(): Subscription | null {
    return this.#wanted.prefixes.length === 0 ? null : this.#wanted;
  }

  widen(prefix: Uint8Array): void {
    const prefixes = widened(this.#wanted.prefixes, prefix);
    if (prefixes !== this.#wanted.prefixes) this.#change(prefixes, this.#wanted.number);
  }

  end(): void {
    if (this.wanted !== null) this.#change([], this.#wanted.number);
  }

  /** The parent keeps another subscription with this number, as after a wipe of the replica. */
  supersede(number: number): void {
    this.#change(this.#wanted.prefixes, Math.max(number, this.#wanted.number));
  }

  /** Writes the subscription for the next instance. @returns false if it has not changed */
  save(): boolean {
    if (this.#saved === this.#wanted) return false;
    this.#saved = this.#wanted;
    this.#environment.disk.saveValue('subscription', encodeSubscriptions([this.#saved]));
    return true;
  }

  /** By the clock, a replica that was wiped begins above its late requests. */
  #change(prefixes: readonly Uint8Array[], after: number): void {
    const number = Math.max(after + 1, Math.floor(this.#environment.wallClockMs()));
    this.#wanted = { ...this.#wanted, number, prefixes };
  }
}
