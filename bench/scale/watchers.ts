import { must } from '../../src/shared/lib/assert.ts';
import { encodedKey } from '../requests.ts';
import type { Scale } from './environment.ts';
import { type Finding, memoryFindings } from './finding.ts';
import { Client, inParallel } from './http.ts';
import { readMemory } from './memory.ts';
import { Tally } from './tally.ts';
import { WatchStream } from './watch_stream.ts';

/** The value size of the delivered puts. It is small, because each put is sent to every watcher. */
const deliveredValueBytes = 32;
const deliveryPuts = 300;
const deliveryClients = 8;

/** Idle watches on every member: their memory. */
export async function measureIdleWatchers(scale: Scale): Promise<Finding[]> {
  const { system, signal, watchers, watchesPerStream } = scale;
  const streamsOfMember = Math.ceil(watchers / watchesPerStream);
  const before = await readMemory(system, signal);
  const tally = new Tally();
  const streams: WatchStream[] = [];
  try {
    const startMs = performance.now();
    for (const { url } of system.members) {
      for (let i = 0; i < streamsOfMember; i++) {
        const first = i * watchesPerStream;
        const keys = Array.from({ length: watchesPerStream }, (_, j) => encodedKey(first + j));
        streams.push(new WatchStream(url, keys, tally));
      }
      const wanted = streams.length * watchesPerStream;
      await tally.until(() => tally.created >= wanted, `${wanted} watchers`);
    }
    const seconds = (performance.now() - startMs) / 1_000;
    const after = await readMemory(system, signal);
    const count = streamsOfMember * watchesPerStream;
    return [
      {
        what: `${count} idle watchers per member, ${streamsOfMember} streams`,
        value: `${Math.round((count * system.members.length) / seconds)} created/s`,
      },
      ...memoryFindings(`${count} idle watchers`, before, after),
    ];
  } finally {
    for (const stream of streams) stream.close();
  }
}

/** One key with many watchers on one member: the number of delivered events per second. */
export async function measureDelivery(scale: Scale, memberAt: number): Promise<Finding[]> {
  const { system, signal, deliveryWatchers } = scale;
  const watched = must(system.members[memberAt], 'a member');
  const client = new Client(must(system.members[0], 'a leader').url, deliveryClients);
  const tally = new Tally();
  const streams: WatchStream[] = [];
  const key = encodedKey(1);
  const value = Buffer.alloc(deliveredValueBytes, 'x').toString('base64');
  try {
    for (let i = 0; i < deliveryWatchers; i++) {
      streams.push(new WatchStream(watched.url, [key], tally));
    }
    await tally.until(() => tally.created >= deliveryWatchers, `${deliveryWatchers} watchers`);
    const wanted = deliveryPuts * deliveryWatchers;
    const startMs = performance.now();
    const puts = inParallel(deliveryPuts, deliveryClients, signal, () =>
      client.call('/v3/kv/put', { key, value }),
    );
    await Promise.all([puts, tally.until(() => tally.events >= wanted, `${wanted} events`)]);
    const seconds = (performance.now() - startMs) / 1_000;
    const role = memberAt === 0 ? 'the leader' : 'a follower';
    return [
      {
        what: `${deliveryWatchers} watchers of one key on ${role}, ${deliveryPuts} puts`,
        value: `${Math.round(wanted / seconds)} events/s delivered (${seconds.toFixed(2)} s)`,
      },
    ];
  } finally {
    for (const stream of streams) stream.close();
    client.close();
  }
}
