import { describe, expect, it } from 'vitest';
import { deleteRange, ops, put, txn } from '../../../test/support/state/single.ts';
import { Client, header, requests } from '../../../test/support/watch/client.ts';
import { Member } from '../../../test/support/watch/member.ts';
import { ERRORS } from '../../shared/api/errors/error.ts';
import { WatchCreateRequest_FilterType as Filter } from '../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../shared/config.ts';
import { must } from '../../shared/lib/assert.ts';
import { textOf, utf8 } from '../../shared/lib/bytes.ts';
import { WatchStream } from './watch_stream.ts';

function world() {
  const member = new Member();
  const client = new Client(member);
  const putKey = (key: string, value = '') => {
    member.write({ case: 'put', value: put(key, value) });
    member.apply();
  };
  return { member, client, putKey };
}

it('retains the keys of a watch, not the frame that contained them', () => {
  const { member, client } = world();
  const kept: Uint8Array[] = [];
  const stream = new WatchStream({
    hub: member.hub,
    transport: client,
    header,
    revision: () => 1,
    refuse: () => null,
    revoke: (...range) => {
      kept.push(...range);
      return null;
    },
    frameBytesMax: 1_000,
  });
  const frame = utf8(`${'x'.repeat(100_000)}abc`);
  const request = requests.create('');
  Object.assign(must(request.requestUnion.value, 'a request'), {
    key: frame.subarray(-3, -2),
    rangeEnd: frame.subarray(-2),
  });
  stream.receive(request);
  stream.recheck();
  expect(kept.map(textOf)).toEqual(['a', 'bc']);
  expect(kept.map(({ buffer }) => buffer.byteLength)).toEqual([1, 2]);
});

describe('watch ids', () => {
  it('are assigned from zero and never reused', () => {
    const { client } = world();
    client.watch('a');
    client.watch('b', '', { watchId: 1n });
    client.watch('c');
    client.stream.receive(requests.cancel(2n));
    client.watch('d');
    expect(client.take()).toEqual([
      '0@1 created',
      '1@1 created',
      '2@1 created',
      '2@1 canceled',
      '3@1 created',
    ]);
  });

  it('can be chosen once by the client', () => {
    const { client, putKey } = world();
    client.watch('a', '', { watchId: 7n });
    client.watch('b', '', { watchId: 7n });
    putKey('a');
    putKey('b');
    expect(client.take()).toEqual([
      '7@1 created',
      '-1@1 created canceled mvcc: duplicate watch ID provided on the WatchStream',
      '7@2 a=',
    ]);
    client.stream.receive(requests.cancel(7n));
    client.watch('b', '', { watchId: 7n });
    putKey('b');
    expect(client.take()).toEqual(['7@3 canceled', '7@3 created', '7@4 b=']);
  });
});

describe('an invalid watch', () => {
  it.each([
    ['b', 'a', {}, 'mvcc: watcher range is empty'],
    ['b', 'b', {}, 'mvcc: watcher range is empty'],
    ['b', '', { startRevision: -1n }, 'etcdserver: mvcc: required revision has been compacted'],
  ])('from %s to %s with %o is rejected', (key, end, fields, reason) => {
    const { client } = world();
    client.watch(key, end, fields);
    expect(client.take()).toEqual([`-1@1 created canceled ${reason}`]);
  });

  it('is rejected with the reason if the user has no permission', () => {
    const { member, client, putKey } = world();
    client.refusal = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied';
    client.watch('a');
    expect(client.take()).toEqual([`-1@1 created canceled ${client.refusal}`]);
    expect(member.hub.stats.watchers).toBe(0);
    putKey('a');
    expect(client.take()).toEqual([]);
  });

  it('is rejected if there are too many', () => {
    const { client } = world();
    for (let i = 0; i < limits.watchesPerStreamMax; i++) client.watch('a');
    client.take();
    client.watch('a');
    expect(client.take()).toEqual([`-1@1 created canceled ${ERRORS.tooManyStreamWatches[1]}`]);
    client.stream.receive(requests.cancel(5n));
    client.watch('a');
    expect(client.take()).toEqual(['5@1 canceled', `${limits.watchesPerStreamMax}@1 created`]);
  });

  it('is rejected if all streams together have too many', () => {
    const member = new Member(2);
    const [one, other] = [new Client(member), new Client(member)];
    one.watch('a');
    other.watch('a');
    other.watch('b');
    const reason = 'etcdserver: too many requests: this member has a limit of 2 watches';
    expect(other.take()).toEqual(['0@1 created', `-1@1 created canceled ${reason}`]);
    one.stream.close();
    other.watch('b');
    expect(other.take()).toEqual(['1@1 created']);
  });

  it('is rejected if the keys of all watches use too much memory', () => {
    const { member, client } = world();
    const others = new Client(member);
    const key = 'k'.repeat(limits.watcherKeyBytesMax / 8);
    for (let i = 0; i < 8; i++) others.watch(key);
    client.watch('a');
    expect(client.take()).toEqual([`-1@1 created canceled ${ERRORS.tooManyWatchedBytes[1]}`]);
    others.stream.close();
    client.watch('a');
    expect(client.take()).toEqual(['0@1 created']);
  });
});

describe('revoked permissions', () => {
  it('cancel the watches that need them', () => {
    const { client, putKey } = world();
    client.watch('a');
    client.refusal = 'no more';
    client.stream.recheck();
    putKey('a');
    expect(client.take()).toEqual(['0@1 created', '0@1 canceled no more']);
  });
});

describe('watched keys', () => {
  it('include the lowest key if they are empty', () => {
    const { client, putKey } = world();
    client.watch('');
    client.watch('', '\0');
    putKey('a');
    putKey('\0', '1');
    expect(client.take().slice(2)).toEqual(['1@2 a=', '0@3 \0=1', '1@3 \0=1']);
  });

  it('are filtered by event type', () => {
    const { member, client, putKey } = world();
    client.watch('a', '', { filters: [Filter.NOPUT] });
    client.watch('a', '', { filters: [Filter.NODELETE] });
    client.watch('a', '', { filters: [Filter.NOPUT, Filter.NODELETE] });
    putKey('a');
    member.write({ case: 'deleteRange', value: deleteRange('a') });
    member.apply();
    expect(client.take().slice(3)).toEqual(['1@2 a=', '0@3 -a']);
  });
});

describe('a progress request', () => {
  it('gets no response without a watch', () => {
    const { client, putKey } = world();
    client.stream.receive(requests.progress());
    putKey('a');
    client.watch('a');
    expect(client.take()).toEqual(['0@2 created']);
  });

  it('gets a response once all watches of the stream are synced', () => {
    const { member, client, putKey } = world();
    for (let i = 0; i < 1_500; i++) member.write({ case: 'put', value: put('a') });
    putKey('a');
    client.watch('b');
    client.watch('a', '', { startRevision: 2n });
    client.stream.receive(requests.progress());
    client.stream.receive(requests.progress());
    member.settle();
    const kinds = client.responses.slice(2).map(({ watchId, events }) => [watchId, events.length]);
    expect(kinds).toEqual([
      [1n, 1_000],
      [1n, 501],
      [-1n, 0],
    ]);
  });

  it('waits for a watch with a future start revision', () => {
    const { client, putKey } = world();
    client.watch('a', '', { startRevision: 3n });
    client.stream.receive(requests.progress());
    putKey('b');
    expect(client.take()).toEqual(['0@1 created']);
    putKey('b');
    expect(client.take()).toEqual(['-1@3']);
  });

  it('waits for a client that does not read', () => {
    const { member, client } = world();
    client.watch('a');
    client.stall(2_000_000);
    client.stream.receive(requests.progress());
    member.settle();
    expect(client.take()).toEqual(['0@1 created']);
    client.read();
    member.settle();
    expect(client.take()).toEqual(['-1@1']);
  });

  it('is dropped with its stream', () => {
    const { member, client, putKey } = world();
    client.watch('a', '', { startRevision: 3n });
    client.stream.receive(requests.progress());
    client.stream.close();
    putKey('b');
    putKey('b');
    member.settle();
    expect(client.take()).toEqual(['0@1 created']);
  });
});

describe('progress notifications', () => {
  it('go to the watches that requested them and received no events', () => {
    const { client, putKey } = world();
    client.watch('a', '', { progressNotify: true });
    client.watch('b', '', { progressNotify: true });
    client.watch('c');
    client.watch('d', '', { progressNotify: true, startRevision: 9n });
    putKey('a');
    client.take();
    expect(client.stream.wantsProgress).toBe(true);
    client.stream.notifyProgress();
    expect(client.take()).toEqual(['1@2']);
    client.stream.notifyProgress();
    expect(client.take()).toEqual(['0@2', '1@2']);
  });

  it('cover an entry in whose turn the member falls asleep', () => {
    const member = new Member();
    const client = new Client(member);
    client.watch('a', '', { progressNotify: true });
    member.write({ case: 'txn', value: txn({ success: [ops.put('other', '')] }) });
    const applied = member.hub.applied.bind(member.hub);
    member.hub.applied = (result) => {
      applied(result);
      client.stream.notifyProgress(true);
    };
    member.apply();
    expect(client.take().at(-1)).toBe('0@2');
  });
});

describe('responses above the size limit', () => {
  it('are split for a watch that allows fragments', () => {
    const member = new Member();
    const client = new Client(member, undefined, 250);
    client.watch('a', 'z', { fragment: true });
    client.watch('a', 'z');
    const success = ['a', 'b', 'c', 'd', 'e'].map((key) => ops.put(key, key.repeat(80)));
    member.write({ case: 'txn', value: txn({ success }) });
    member.apply();
    const brief = client.responses
      .slice(2)
      .map(({ watchId, fragment, events }) => [watchId, events.length, fragment]);
    expect(brief).toEqual([
      [0n, 2, true],
      [0n, 2, true],
      [0n, 1, false],
      [1n, 5, false],
    ]);
  });

  it('keep a single larger event whole', () => {
    const member = new Member();
    const client = new Client(member, undefined, 250);
    client.watch('a', 'z', { fragment: true });
    const success = ['a', 'b'].map((key) => ops.put(key, key.repeat(400)));
    member.write({ case: 'txn', value: txn({ success }) });
    member.apply();
    expect(client.responses.slice(1).map(({ fragment }) => fragment)).toEqual([true, false]);
  });
});

describe('a saved stream', () => {
  it('resumes where it was on an instance that has applied less', () => {
    const { member, client, putKey } = world();
    client.watch('a', '', { prevKv: true, progressNotify: true });
    client.watch('b', '', { filters: [Filter.NOPUT], watchId: 9n });
    putKey('a', '2');
    putKey('a', '3');
    const saved = client.save();
    expect(saved.length).toBeLessThan(150);
    client.stream.close();
    member.restart(false);
    expect(member.revision()).toBe(1);
    client.take();
    client.resume(saved);
    client.stream.receive(requests.progress());
    member.apply(1);
    expect(client.take()).toEqual([]);
    member.apply();
    member.settle();
    expect(client.take()).toEqual(['-1@3']);
    putKey('a', '4');
    client.watch('c');
    expect(client.take()).toEqual(['0@4 a=4/3', '1@4 created']);
    expect(client.stream.wantsProgress).toBe(true);
  });

  it('is cancelled in a restored cluster', () => {
    const { client, putKey } = world();
    client.watch('a');
    client.watch('b');
    putKey('a', '2');
    const saved = client.save();
    client.stream.close();
    client.take();
    client.resume(saved.replace('"cluster":"1"', '"cluster":"7"'));
    putKey('a', '3');
    putKey('b', '3');
    const responses = client.responses.slice(-2);
    expect(responses.map(({ watchId, canceled }) => [watchId, canceled])).toEqual([
      [0n, true],
      [1n, true],
    ]);
    expect(responses[0]).toMatchObject({
      compactRevision: 3n,
      cancelReason: expect.stringMatching('was restored'),
    });
  });

  it('is saved again when history is compacted', () => {
    const { member, client, putKey } = world();
    client.watch('b');
    putKey('a');
    expect(client.changes).toBe(0);
    const value = { $typeName: 'etcdserverpb.CompactionRequest' as const, physical: false };
    member.write({ case: 'compaction', value: { ...value, revision: 2n } });
    member.apply();
    expect(client.changes).toBe(1);
  });
});

describe('streams that exceed the total buffer limit', () => {
  it('wait until they have been read completely, and lose nothing', () => {
    const { member, putKey } = world();
    const [dead, slow, quick] = [new Client(member), new Client(member), new Client(member)];
    for (const each of [dead, slow, quick]) each.watch('a');
    dead.stall();
    dead.responseBytes = limits.watchBufferBytesMax;
    // Without the buffer of the other client, this one would get further events.
    slow.stall(limits.streamHighWaterBytes / 2);
    putKey('a', '2');
    putKey('a', '3');
    expect(quick.take()).toEqual(['0@1 created', '0@2 a=2', '0@3 a=3']);
    expect(slow.take()).toEqual(['0@1 created']);
    expect(dead.take()).toEqual(['0@1 created', '0@2 a=2']);
    slow.read();
    member.settle();
    expect(slow.take()).toEqual(['0@3 a=2 a=3']);
    dead.read();
    member.settle();
    expect(dead.take()).toEqual(['0@3 a=3']);
  });

  it('resume when there is room', () => {
    const { member, putKey } = world();
    const [dead, slow] = [new Client(member), new Client(member)];
    for (const each of [dead, slow]) each.watch('a');
    dead.stall();
    dead.responseBytes = limits.watchBufferBytesMax;
    slow.stall(100);
    putKey('a', '2');
    expect(member.hub.stats.slowWatchers).toBe(1);
    slow.read();
    dead.stream.close();
    member.settle();
    slow.stall(100);
    putKey('a', '3');
    expect(slow.take()).toEqual(['0@1 created', '0@2 a=2', '0@3 a=3']);
  });
});
