import { create } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it } from 'vitest';
import { Code } from '../../../shared/api/errors/error.ts';
import { TxnResponseSchema } from '../../../shared/api/gen/rpc_pb.ts';
import type { ClusterIdentity } from '../../member/identity.ts';
import { summaryOf } from '../../member/rpc/call_summary.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { Sql } from '../../storage/sql.ts';
import { MetricsRecorder } from './metrics_recorder.ts';

const SELF = '00000000000000aa';
const PEER = '00000000000000bb';

let nowMs = 0;
let lines: string[] = [];
let meter: MetricsRecorder;

beforeEach(() => {
  nowMs = 1_000;
  lines = [];
  const noRows = { raw: () => [], toArray: () => [], rowsRead: 0, rowsWritten: 0 };
  meter = new MetricsRecorder(new Sql({ exec: () => noRows, databaseSize: 4_096 }), () => nowMs);
  const config = {
    heartbeatIntervalMs: 100,
    warningApplyMs: 100,
    warningUnaryMs: 300,
    extensiveMetrics: true,
  };
  const members = [SELF, PEER].map((id) => ({ id, name: id, url: `do://${id}` }));
  const identity: ClusterIdentity = { clusterId: 'cc', memberId: SELF, members };
  meter.configure(config, identity, (level, message) => lines.push(`${level} ${message}`));
});

const value = (series: string) => {
  const line = meter
    .render(null)
    .split('\n')
    .find((each) => each.startsWith(`${series} `));
  return line === undefined ? null : Number(line.slice(series.length + 1));
};

function call(path: string, ms: number): void {
  const startMs = meter.started(path);
  nowMs += ms;
  meter.handled(path, Code.ok, startMs);
}

describe('slow calls', () => {
  it('name their options and their size, but no data', () => {
    const fields = { key: 'secret', limit: 1n, keysOnly: false, count: 5_000n, kvs: ['secret'] };
    meter.handled('/v3/kv/range', Code.ok, meter.started('/v3/kv/range') - 400, () =>
      summaryOf(fields),
    );
    expect(lines).toEqual(['warn /v3/kv/range took 400 ms: limit=1 count=5000 kvs=1']);
  });

  it('are logged individually, and summarized if there are many', () => {
    call('/v3/kv/put', 300);
    expect(lines).toEqual([]);
    call('/v3/kv/put', 301);
    expect(lines).toEqual(['warn /v3/kv/put took 301 ms']);
    call('/v3/kv/range', 400);
    call('/v3/kv/range', 400);
    call('/v3/kv/txn', 500);
    expect(lines.slice(1)).toEqual(['warn /v3/kv/txn took 500 ms (3 such calls)']);
  });

  it.each([
    [1, 0],
    [2, 1],
  ])('that meet the election of term %i leave %i lines', (term, count) => {
    const startMs = meter.started('/v3/kv/put');
    nowMs += 400;
    meter.softState({ role: 'candidate', leader: null, term }, false);
    meter.handled('/v3/kv/put', Code.ok, startMs);
    expect(lines).toHaveLength(count);
  });

  it('exclude methods that wait', () => {
    call('/v3/watch', 60_000);
    call('/v3/lock/lock', 60_000);
    expect(lines).toEqual([]);
  });

  it('are in the histogram buckets that the alerts use', () => {
    call('/v3/kv/put', 200);
    const labels = 'grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary"';
    expect(value(`grpc_server_handling_seconds_bucket{${labels},le="0.1"}`)).toBe(0);
    expect(value(`grpc_server_handling_seconds_bucket{${labels},le="0.25"}`)).toBe(1);
  });
});

describe('slow turns', () => {
  it('are counted and logged', () => {
    meter.turnApplied(100);
    expect(value('etcd_server_slow_apply_total')).toBe(0);
    meter.turnApplied(101);
    expect(value('etcd_server_slow_apply_total')).toBe(1);
    expect(lines).toEqual(['warn applying entries took 101 ms']);
  });
});

describe('heartbeat failures', () => {
  const failures = () => value('etcd_server_heartbeat_send_failures_total');

  it('include late heartbeats of a leader', () => {
    meter.softState({ role: 'leader', leader: SELF, term: 2 }, false);
    nowMs = 2_100;
    meter.rang(2_000);
    expect(failures()).toBe(0);
    meter.rang(1_999);
    expect(failures()).toBe(1);
  });

  it('do not include late timers of a follower', () => {
    meter.softState({ role: 'follower', leader: PEER, term: 2 }, false);
    nowMs = 9_000;
    meter.rang(1_000);
    expect(failures()).toBe(0);
  });
});

describe('leader changes', () => {
  it('are counted only if the leader is a different member', () => {
    const changes = () => value('etcd_server_leader_changes_seen_total');
    meter.softState({ role: 'follower', leader: PEER, term: 1 }, false);
    meter.softState({ role: 'candidate', leader: null, term: 2 }, false);
    expect(value('etcd_server_has_leader')).toBe(0);
    meter.softState({ role: 'follower', leader: PEER, term: 2 }, false);
    expect(changes()).toBe(1);
    meter.softState({ role: 'leader', leader: SELF, term: 3 }, false);
    expect(changes()).toBe(2);
    expect(value('etcd_server_is_leader')).toBe(1);
  });
});

describe('peer traffic', () => {
  it('is counted only for members of the cluster', () => {
    meter.exchanged(PEER, 10, 20, 5);
    meter.answeredPeer(PEER, 100, 200, true);
    meter.answeredPeer('00000000000000ff', 1, 1, false);
    meter.exchangeFailed(PEER);
    expect(value('etcd_network_peer_sent_bytes_total{To="bb"}')).toBe(210);
    expect(value('etcd_network_peer_received_bytes_total{From="bb"}')).toBe(120);
    expect(value('etcd_network_peer_sent_failures_total{To="bb"}')).toBe(1);
    expect(value('etcd_network_peer_received_failures_total{From="bb"}')).toBe(0);
    expect(value('etcd_network_active_peers{Local="aa",Remote="bb"}')).toBe(0);
    expect(meter.render(null)).not.toContain('"ff"');
  });
});

describe('the metrics of a transaction', () => {
  it('include the operations of the selected branch, also nested ones', () => {
    const response = create(TxnResponseSchema, {
      responses: [
        { response: { case: 'responsePut', value: {} } },
        { response: { case: 'responseRange', value: {} } },
        {
          response: {
            case: 'responseTxn',
            value: { responses: [{ response: { case: 'responseDeleteRange', value: {} } }] },
          },
        },
      ],
    });
    const request = { case: 'txn' };
    meter.applied({
      command: { request },
      response,
      granted: [],
      firstRevision: null,
    } as unknown as ApplyResult);
    expect(value('etcd_mvcc_put_total')).toBe(1);
    expect(value('etcd_mvcc_delete_total')).toBe(1);
    expect(value('etcd_mvcc_range_total')).toBe(1);
    expect(value('etcd_mvcc_txn_total')).toBe(1);
  });

  it('are unchanged if it failed', () => {
    const request = { case: 'txn' };
    meter.applied({ command: { request }, response: null } as unknown as ApplyResult);
    expect(value('etcd_mvcc_txn_total')).toBe(0);
  });
});
