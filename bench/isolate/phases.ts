import { setTimeout as sleep } from 'node:timers/promises';
import { Etcd } from '../../src/client/index.ts';
import { assert, must } from '../../src/shared/lib/assert.ts';
import type { LoadGenerator } from '../load.ts';
import type { IsolateOptions } from '../options.ts';
import { encodedKey, encodedValue } from '../requests.ts';
import { Client, inParallel } from '../scale/http.ts';
import type { Tally } from '../scale/tally.ts';
import { WatchStream } from '../scale/watch_stream.ts';
import type { MemoryMeter } from './memory_meter.ts';
import type { MemberName, SharedIsolate } from './shared_isolate.ts';

const connections = 64;
/** Long enough that the leases exist until the end. */
const ttlSeconds = 36_000;
/** Watches are created in groups, so that the members need not handle all at once. */
const streamsAtOnce = 50;
const putsPerTxn = 100;
const fillers = 4;
/** The size of the data is measured after each part. */
const fillSteps = 4;
/** The load beside the snapshot runs in parts of this length. */
const loadSeconds = 5;
const catchUpWithinMs = 30 * 60_000;
/** The member that leaves and returns, unless it leads. */
const returning: readonly MemberName[] = ['m3', 'm2'];

export interface IsolateRun {
  readonly isolate: SharedIsolate;
  readonly meter: MemoryMeter;
  readonly options: IsolateOptions;
  readonly generator: LoadGenerator;
  readonly signal: AbortSignal;
  readonly progress: (text: string) => void;
}

/** @returns what was done */
export async function grantLeases({ isolate, options, signal }: IsolateRun): Promise<string> {
  const client = new Client(isolate.url, connections);
  try {
    const seconds = await inParallel(options.leases, connections, signal, () =>
      client.call('/v3/lease/grant', { TTL: ttlSeconds }),
    );
    return `${options.leases} leases, ${(options.leases / seconds).toFixed(0)}/s`;
  } finally {
    client.close();
  }
}

/** Opens watches of the keys that are put later. */
export async function openWatches(run: IsolateRun, tally: Tally): Promise<WatchStream[]> {
  const { isolate, options } = run;
  const { watchers, watchesPerStream, keys } = options;
  const streams: WatchStream[] = [];
  for (let first = 0; first < watchers; first += watchesPerStream) {
    const count = Math.min(watchesPerStream, watchers - first);
    const watched = Array.from({ length: count }, (_, i) => encodedKey(1 + ((first + i) % keys)));
    streams.push(new WatchStream(isolate.url, watched, tally));
    const isLast = first + count === watchers;
    if (!isLast && streams.length % streamsAtOnce !== 0) continue;
    await tally.until(() => tally.created >= first + count, `${first + count} watchers`);
  }
  return streams;
}

/** Runs puts at full load, and compacts old versions after each minute. */
export async function putForMinutes(run: IsolateRun): Promise<string> {
  const { isolate, meter, options, progress } = run;
  const client = new Client(isolate.url, 1);
  let puts = 0;
  let refused = 0;
  try {
    for (let minute = 1; minute <= options.minutes; minute++) {
      const { requests, errors, latencies } = await load(run, 60);
      puts += requests;
      refused += errors;
      const p99 = latencies.percentileMs(99)?.toFixed(0);
      progress(`minute ${minute}: ${(requests / 60).toFixed(0)} puts/s, p99 ${p99} ms`);
      meter.check();
      await compact(client);
    }
  } finally {
    client.close();
  }
  assert(refused === 0, `${refused} of ${puts} puts have failed`);
  return `${puts} puts, ${(puts / options.minutes / 60).toFixed(0)}/s`;
}

/** Adds keys until the data has the size for the snapshot. */
export async function fillState(run: IsolateRun): Promise<string> {
  const { isolate, meter, options, signal, progress } = run;
  const client = new Client(isolate.url, fillers);
  const value = encodedValue(options.valueBytes);
  const wanted = options.snapshotMb * 1e6;
  // Behind the keys of the puts.
  let next = options.keys + 1;
  try {
    for (;;) {
      const size = await dataSize(client);
      if (size >= wanted) return `${(size / 1e6).toFixed(0)} MB of data`;
      progress(`${(size / 1e6).toFixed(0)} of ${options.snapshotMb} MB`);
      // The state has each value twice: as the newest version of its key, and in history.
      const missing = (wanted - size) / (2 * options.valueBytes * putsPerTxn);
      const txns = Math.ceil(missing / fillSteps) + 1;
      const first = next;
      await inParallel(txns, fillers, signal, (i) => {
        const success = Array.from({ length: putsPerTxn }, (_, j) => ({
          request_put: { key: encodedKey(first + i * putsPerTxn + j), value },
        }));
        return client.call('/v3/kv/txn', { success });
      });
      next += txns * putsPerTxn;
      meter.check();
    }
  } finally {
    client.close();
  }
}

/** Reads all keys by one RangeStream, in JSON. */
export async function streamKeys({ isolate, signal }: Pick<IsolateRun, 'isolate' | 'signal'>) {
  using etcd = new Etcd({ endpoints: [isolate.url] });
  const all = Uint8Array.of(0);
  const startMs = performance.now();
  let [keys, bytes, count] = [0, 0, 0];
  for await (const chunk of etcd.rangeStream({ key: all, rangeEnd: all }, { signal })) {
    keys += chunk.kvs.length;
    for (const { key, value } of chunk.kvs) bytes += key.length + value.length;
    count = chunk.count;
  }
  assert(keys === count, `the stream has ${keys} of ${count} keys`);
  const seconds = (performance.now() - startMs) / 1_000;
  return `${keys} keys, ${(bytes / 1e6).toFixed(0)} MB in ${seconds.toFixed(0)} s`;
}

/**
 * Removes a member and adds it again under load: it starts empty, and catches up by a snapshot.
 * @returns the member, and what was done
 */
export async function catchUp(run: IsolateRun): Promise<readonly [MemberName, string]> {
  const { isolate, meter, signal, progress } = run;
  const client = new Client(isolate.url, 1);
  const ending = new AbortController();
  let puts = Promise.resolve('');
  try {
    const name = await follower(client);
    const { ID } = must(await memberOf(client, name), 'it is a member');
    await client.call('/v3/cluster/member/remove', { ID });
    const added = await client.call('/v3/cluster/member/add', { peerURLs: [`do://${name}`] });
    const newId = (added['member'] as ListedMember).ID;
    const startMs = performance.now();
    puts = loadUntil(run, ending.signal);
    // Its error is thrown below, when this function awaits it.
    puts.catch(() => undefined);
    for (;;) {
      meter.check();
      const elapsedMs = performance.now() - startMs;
      assert(elapsedMs < catchUpWithinMs, `${name} does not catch up`);
      const size = await sizeAt(isolate.url, name, newId);
      if (size !== null) {
        const seconds = (elapsedMs / 1_000).toFixed(0);
        ending.abort();
        const meanwhile = await puts;
        return [name, `${(size / 1e6).toFixed(0)} MB in ${seconds} s, ${meanwhile}`];
      }
      await sleep(1_000, undefined, { signal });
    }
  } finally {
    ending.abort();
    await puts;
    client.close();
    progress('the member has caught up');
  }
}

function load({ isolate, options, generator, signal }: IsolateRun, seconds: number) {
  const { keys, valueBytes } = options;
  const endpoints = [isolate.url];
  return generator.run({ endpoints, kind: 'put', connections, seconds, keys, valueBytes }, signal);
}

/** @returns the rate */
async function loadUntil(run: IsolateRun, ended: AbortSignal): Promise<string> {
  let puts = 0;
  let rounds = 0;
  for (; !ended.aborted; rounds++) puts += (await load(run, loadSeconds)).requests;
  return `${(puts / rounds / loadSeconds).toFixed(0)} puts/s`;
}

async function compact(client: Client): Promise<void> {
  const { header } = (await client.call('/v3/kv/range', { key: encodedKey(1) })) as {
    header: { revision: string };
  };
  await client.call('/v3/kv/compaction', { revision: header.revision, physical: true });
}

async function dataSize(client: Client): Promise<number> {
  const { dbSizeInUse = 0 } = await client.call('/v3/maintenance/status', {});
  return Number(dbSizeInUse);
}

/** The size of the member's data; null while it does not serve under its new id. */
async function sizeAt(url: string, name: MemberName, id: string): Promise<number | null> {
  const headers = { 'x-etcd-endpoint': name };
  const response = await fetch(`${url}/v3/maintenance/status`, {
    method: 'POST',
    headers,
    body: '{}',
  });
  const { header, dbSizeInUse } = (await response.json()) as Status;
  return response.ok && header?.member_id === id ? Number(dbSizeInUse) : null;
}

interface Status {
  readonly header?: { readonly member_id: string };
  readonly dbSizeInUse?: string;
}

interface ListedMember {
  readonly ID: string;
  readonly name: string;
}

async function memberOf(client: Client, name: MemberName): Promise<ListedMember | undefined> {
  const { members } = await client.call('/v3/cluster/member/list', {});
  return (members as ListedMember[]).find((member) => member.name === name);
}

async function follower(client: Client): Promise<MemberName> {
  const { leader } = await client.call('/v3/maintenance/status', {});
  for (const name of returning) {
    if ((await memberOf(client, name))?.ID !== leader) return name;
  }
  throw new Error('two members lead');
}
