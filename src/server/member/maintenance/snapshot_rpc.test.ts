import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { FakeNode } from '../../../../test/support/member/fake_node.ts';
import { installed, leaseInfo } from '../../../../test/support/state/single.ts';
import {
  chunkLength,
  readSnapshotHead,
  SNAPSHOT_HASH_BYTES,
} from '../../../shared/api/backup/snapshot_file.ts';
import type { EtcdError } from '../../../shared/api/errors/error.ts';
import type { SnapshotResponse } from '../../../shared/api/gen/rpc_pb.ts';
import { ETCD_VERSION } from '../../../shared/config/etcd_version.ts';
import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { concatBytes } from '../../../shared/lib/bytes.ts';
import { StateMachine } from '../../state/state_machine.ts';
import { SnapshotStream } from './snapshot_rpc.ts';

/** A client that reads only when the test calls `take`. */
class Client {
  readonly frames: SnapshotResponse[] = [];
  ended: { readonly error: EtcdError | undefined } | null = null;
  bufferedBytes = 0;
  bufferedMax = 0;
  #drained: (() => void) | null = null;

  send(frame: SnapshotResponse): void {
    this.frames.push(frame);
    this.bufferedBytes += frame.blob.length;
    this.bufferedMax = Math.max(this.bufferedMax, this.bufferedBytes);
  }

  end(error?: EtcdError): void {
    this.ended = { error };
  }

  changed(): void {}

  drained(callback: () => void): void {
    this.#drained = callback;
  }

  /** Reads all buffered frames. False if none will follow. */
  take(): boolean {
    this.bufferedBytes = 0;
    const callback = this.#drained;
    this.#drained = null;
    callback?.();
    return callback !== null;
  }
}

function rig() {
  const environment = new FakeEnvironment({}, { clusterId: 'cafe' });
  const node = new FakeNode(environment);
  const member = node.single;
  member.grant(7n);
  for (let i = 0; i < 40; i++) member.put(`k${i}`, 'x'.repeat(50_000), { lease: 7n });
  const client = new Client();
  // The pause between two chunks ends when the client reads.
  environment.nextSlice = (callback) => client.drained(callback);
  const snapshot = new SnapshotStream(environment, node.node, client);
  return { member, client, snapshot, environment };
}

function chunksOf(file: Uint8Array, start: number): Uint8Array[] {
  const chunks: Uint8Array[] = [];
  for (let at = start; at < file.length - SNAPSHOT_HASH_BYTES; ) {
    const length = chunkLength(file.subarray(at));
    chunks.push(file.slice(at + 4, at + 4 + length));
    at += 4 + length;
  }
  return chunks;
}

describe('the Snapshot RPC', () => {
  it('returns a file that restores the state, followed by its hash', () => {
    const { member, client, snapshot } = rig();
    const expected = member.machine.hashKv(0);
    snapshot.pump();
    for (let i = 0; client.take(); i++) member.put(`k${i % 50}`, 'later');
    expect(client.ended).toEqual({ error: undefined });
    const file = concatBytes(client.frames.map(({ blob }) => blob));
    const body = file.subarray(0, -SNAPSHOT_HASH_BYTES);
    const hash = createHash('sha256').update(body).digest();
    expect(Buffer.from(must(client.frames.at(-1), 'a last frame').blob)).toEqual(hash);
    const { info, headBytes } = readSnapshotHead(file);
    expect(info).toEqual({
      version: ETCD_VERSION,
      cluster: 'cafe',
      saver: expect.stringMatching(/^[0-9a-f]{16}$/),
      revision: 41,
      index: 41,
      term: 1,
    });
    const machine = installed(chunksOf(file, headBytes));
    expect(machine.hashKv(0)).toEqual(expected);
    expect(leaseInfo(machine, 7n, true)?.keys).toHaveLength(40);
  });

  it('sends small chunks at the speed of the client, with the remaining bytes', () => {
    const { client, snapshot } = rig();
    snapshot.pump();
    while (client.take());
    for (const { blob } of client.frames) {
      expect(blob.length).toBeLessThanOrEqual(limits.snapshotBlobBytes);
    }
    const most = limits.streamHighWaterBytes + limits.snapshotBlobBytes;
    expect(client.bufferedMax).toBeLessThanOrEqual(most);
    const remaining = client.frames.map(({ remainingBytes }) => Number(remainingBytes));
    expect(remaining.slice(-2)).toEqual([0, 0]);
    const counted = remaining.slice(0, -1);
    expect(counted).toEqual([...new Set(counted)].sort((a, b) => b - a));
  });

  it('delays compaction until it ends, also if the client disconnects', () => {
    const { member, client, snapshot } = rig();
    snapshot.pump();
    member.compact(member.machine.revision);
    expect(member.machine.compactSlice()).toBe(false);
    snapshot.close();
    client.take();
    expect(snapshot.isOver).toBe(true);
    while (member.machine.compactSlice());
    expect(member.machine.compactionPending).toBe(false);
  });

  it('disconnects a client that stops reading', async () => {
    const { client, snapshot, environment } = rig();
    snapshot.pump();
    await environment.fireNext();
    expect(client.ended).toBeNull();
    client.take();
    await environment.fireNext();
    expect(client.ended).toBeNull();
    await environment.fireNext();
    expect(client.ended?.error?.message).toMatch(/was not taken by its client/);
    expect(snapshot.isOver).toBe(true);
    expect(environment.timers).toEqual([]);
  });

  it('fails if the member installs another state in the meantime', () => {
    const { member, client, snapshot } = rig();
    snapshot.pump();
    member.machine = new StateMachine(member.store);
    client.take();
    expect(client.ended?.error?.message).toMatch(/was sent a snapshot itself/);
    expect(snapshot.isOver).toBe(true);
  });
});
