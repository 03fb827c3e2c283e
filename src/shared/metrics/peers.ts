import { doubling } from './buckets.ts';
import type { Counter, Gauge, Histogram } from './metric.ts';
import type { Registry } from './registry.ts';

/** The series of one peer, looked up by their labels once. */
export interface PeerSeries {
  readonly roundTripSeconds: Histogram;
  readonly sentBytes: Counter;
  readonly receivedBytes: Counter;
  readonly sentFailures: Counter;
  readonly receivedFailures: Counter;
  readonly active: Gauge;
  readonly known: Gauge;
}

/**
 * Metrics of the traffic with the peers, under etcd's names. Ids are in hex, as etcd prints them.
 */
export class PeerMetrics {
  readonly #roundTripSeconds;
  readonly #sentBytes;
  readonly #receivedBytes;
  readonly #sentFailures;
  readonly #receivedFailures;
  readonly #active;
  readonly #known;
  readonly #peers = new Map<string, PeerSeries>();

  constructor(r: Registry) {
    this.#roundTripSeconds = r.histograms(
      'etcd_network_peer_round_trip_time_seconds',
      'The time from sending messages to a peer to its response.',
      ['To'],
      doubling(0.0001, 16),
    );
    const failures = 'Requests of a peer that failed.';
    this.#sentBytes = r.counters('etcd_network_peer_sent_bytes_total', 'Bytes sent.', ['To']);
    this.#receivedBytes = r.counters('etcd_network_peer_received_bytes_total', 'Bytes received.', [
      'From',
    ]);
    this.#sentFailures = r.counters('etcd_network_peer_sent_failures_total', 'Failed sends.', [
      'To',
    ]);
    this.#receivedFailures = r.counters('etcd_network_peer_received_failures_total', failures, [
      'From',
    ]);
    const ends = ['Local', 'Remote'] as const;
    this.#active = r.gauges('etcd_network_active_peers', '1 while the peer responds.', ends);
    this.#known = r.gauges('etcd_network_known_peers', '1 for every peer of the cluster.', ends);
  }

  /**
   * The series of a peer, created on first use. Only for ids of cluster members, because each adds
   * a series to every metric.
   */
  of(local: string, remote: string): PeerSeries {
    const known = this.#peers.get(remote);
    if (known !== undefined) return known;
    const [here, there] = [etcdId(local), etcdId(remote)];
    const series: PeerSeries = {
      roundTripSeconds: this.#roundTripSeconds.with(there),
      sentBytes: this.#sentBytes.with(there),
      receivedBytes: this.#receivedBytes.with(there),
      sentFailures: this.#sentFailures.with(there),
      receivedFailures: this.#receivedFailures.with(there),
      active: this.#active.with(here, there),
      known: this.#known.with(here, there),
    };
    this.#peers.set(remote, series);
    return series;
  }

  /**
   * The series of an id that is or was a peer's. Creates none, because the sender of a request
   * chooses the id in it.
   */
  find(remote: string): PeerSeries | undefined {
    return this.#peers.get(remote);
  }

  /** Updates the gauges of the current peers; removed ones drop to 0. */
  setKnown(local: string, remotes: readonly string[]): void {
    for (const [remote, { known, active }] of this.#peers) {
      if (remotes.includes(remote)) continue;
      known.set(0);
      active.set(0);
    }
    for (const remote of remotes) this.of(local, remote).known.set(1);
  }
}

/** edgetcd's ids have sixteen digits; etcd omits leading zeros. */
function etcdId(id: string): string {
  return id.replace(/^0+(?=.)/, '');
}
