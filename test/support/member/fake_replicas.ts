import { Feed } from '../../../src/server/member/feed/feed.ts';
import { MemberSource } from '../../../src/server/member/feed/member_source.ts';
import { Pusher } from '../../../src/server/member/feed/pusher.ts';
import type { StreamSession } from '../../../src/server/member/requests/service.ts';
import { type Entry, EntryKind } from '../../../src/server/raft/message.ts';
import type { PersistBatch } from '../../../src/server/raft/ready.ts';
import type { ReplicaEnvironment } from '../../../src/server/replica/environment.ts';
import { ReplicaServer } from '../../../src/server/replica/replica_server.ts';
import { MemoryTableStore } from '../../../src/server/state/store/memory_store.ts';
import type { MemberDisk } from '../../../src/server/storage/member_disk.ts';
import { ANONYMOUS, type CallContext } from '../../../src/shared/api/call.ts';
import type { FeedReply, FeedRequest, Push, PushReply } from '../../../src/shared/api/feed.ts';
import type { Command } from '../../../src/shared/api/gen/command_pb.ts';
import type {
  RangeResponse,
  WatchRequest,
  WatchResponse,
} from '../../../src/shared/api/gen/rpc_pb.ts';
import { type ReplicaPlace, replicaOf } from '../../../src/shared/api/placement/replicas.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { textOf } from '../../../src/shared/lib/bytes.ts';
import { put, range } from '../state/single.ts';
import { FakeEnvironment } from './fake_environment.ts';
import { FakeNode } from './fake_node.ts';

/** The rows of a replica, which are durable at once. */
class FakeDisk {
  readonly state = new MemoryTableStore();
  log: Entry[] = [];
  #compactedIndex = 0;
  readonly #values = new Map<string, Uint8Array>();
  readonly loadValue = (name: string) => this.#values.get(name) ?? null;
  readonly saveValue = (name: string, value: Uint8Array) => void this.#values.set(name, value);
  readonly sync = (done: (error: null) => void) => queueMicrotask(() => done(null));
  readonly logOverflow = () => 0;
  readonly saveLogSize = () => {};
  readonly saveCommit = () => {};
  readonly term = () => 1;

  load() {
    const index = this.#compactedIndex;
    return { snapshot: { index }, lastIndex: index + this.log.length };
  }

  write({ snapshot, entries }: PersistBatch): void {
    if (snapshot) this.state.stageInstall();
    if (snapshot) this.compact(snapshot.meta);
    this.log.push(...entries);
  }

  compact({ index }: { readonly index: number }): void {
    this.log = this.log.filter((entry) => entry.index > index);
    this.#compactedIndex = index;
  }

  entries(low: number, high: number): Entry[] {
    return this.log.filter(({ index }) => index >= low && index < high);
  }
}

/** A leader without Raft that feeds real replicas, all with one clock. */
export class FakeParent {
  readonly environment = new FakeEnvironment({
    replicas: { locations: ['oc'], countMax: 8 },
  });
  readonly node = new FakeNode(this.environment);
  readonly replicas = new Map<string, FakeReplica>();
  /** The kinds of the requests that this parent has served, and its pushes. */
  readonly calls: string[] = [];
  firstIndex = 2;
  isReachable = true;
  leasesWanted = 0;
  batchEntriesMax = Number.POSITIVE_INFINITY;
  /** How long the next push takes to arrive. */
  pushMs = () => 0;
  /** Holds up the next reply to a push. */
  replied = async () => {};
  /** May change a reply on its way. */
  alter = (reply: FeedReply): FeedReply => reply;
  pusher!: Pusher;
  #feed!: Feed;

  constructor(featureLevel?: number) {
    this.node.single.enableFeatures(featureLevel);
    this.node.onApplied = (result) => this.pusher.applied(result);
    this.restart();
  }

  /** Begins a new instance, which has only the state and the saved values. */
  restart(): void {
    const entries = (low: number, high: number) =>
      this.node.log
        .filter(({ index }) => index >= low && index < Math.min(high, low + this.batchEntriesMax))
        .map((entry) => ({ ...entry, kind: EntryKind.normal }));
    const push = async (name: string, sent: Push) => {
      this.calls.push('push');
      const ms = this.pushMs();
      if (ms > 0) await new Promise<void>((done) => this.environment.setTimer(done, ms));
      const reply = await this.push(name, sent);
      await this.replied();
      return reply;
    };
    const environment = Object.assign(Object.create(this.environment) as FakeEnvironment, {
      disk: { ...this.environment.disk, entries },
      setTimer: (callback: () => void, ms: number) => this.environment.setTimer(callback, ms),
      nextSlice: (callback: () => void, ms?: number) => this.environment.nextSlice(callback, ms),
      push,
    });
    const sealKeeper = { leaseWanted: () => void this.leasesWanted++ };
    const source = new MemberSource(environment, this.node.node, sealKeeper);
    Object.defineProperty(source, 'firstIndex', { get: () => this.firstIndex });
    this.#feed = new Feed(environment, source);
    this.pusher = new Pusher(environment, source, () => {});
    this.pusher.start();
  }

  replica(number: number): FakeReplica {
    const name = `test/replicas/oc/${number}`;
    const replica = this.replicas.get(name) ?? new FakeReplica(this, must(replicaOf(name), name));
    this.replicas.set(name, replica);
    return replica;
  }

  put(key: string, value = ''): void {
    this.apply({ case: 'put', value: put(key, value) });
  }

  apply(request: Command['request']): void {
    this.node.commit(request);
  }

  pass(ms = 0): Promise<void> {
    return this.environment.pass(ms);
  }

  async feed(name: string, request: FeedRequest): Promise<FeedReply> {
    const place = replicaOf(name);
    if (place !== null) return this.replica(place.number).server.feed(request);
    if (!this.isReachable) throw new Error('the connection is lost');
    this.calls.push(request.kind);
    return this.alter(await this.#feed.serve(request));
  }

  async push(name: string, push: Push): Promise<PushReply> {
    if (!this.isReachable) throw new Error('the connection is lost');
    const replica = must(this.replicas.get(name), 'a subscriber exists');
    return replica.discarded === null ? replica.server.push(push) : { kind: 'ended' };
  }
}

export class FakeReplica {
  readonly disk = new FakeDisk();
  server: ReplicaServer;
  /** Why the replica has stopped for good. */
  discarded: string | null = null;
  handBacks = 0;
  wakeupMs: number | null = null;
  readonly #environment: ReplicaEnvironment;
  readonly #parent: FakeParent;

  constructor(parent: FakeParent, place: ReplicaPlace) {
    this.#parent = parent;
    const own = {
      place,
      disk: this.disk as unknown as MemberDisk,
      setTimer: (callback: () => void, ms: number) => parent.environment.setTimer(callback, ms),
      nextSlice: (callback: () => void, ms?: number) => parent.environment.nextSlice(callback, ms),
      setWakeup: (atMs: number | null) => {
        this.wakeupMs = atMs;
      },
      feed: (name: string, request: FeedRequest) => parent.feed(name, request),
      push: (name: string, push: Push) => parent.push(name, push),
      hasSockets: () => false,
      handBack: () => void this.handBacks++,
      discard: (reason: string) => {
        this.discarded = reason;
      },
      fatal: (error: Error) => this.server.discard(error.message),
    };
    this.#environment = Object.assign(Object.create(parent.environment) as FakeEnvironment, own);
    this.server = new ReplicaServer(this.#environment);
  }

  /** Begins a new instance on the same rows. */
  restart(): void {
    this.server.node.stop();
    this.server = new ReplicaServer(this.#environment);
  }

  /** The value of a key, or the message of the error. */
  async read(key: string, fields: Partial<CallContext> = {}): Promise<string> {
    const { routes, authentication } = this.server;
    const route = must(routes.get('etcdserverpb.KV/Range'), 'a replica serves ranges');
    const read = async () => {
      const sent = { ...ANONYMOUS, ...fields };
      const context = await authentication.access.authenticate('later', sent);
      const { kvs } = (await route.serve(range(key) as never, context)) as RangeResponse;
      return kvs.map(({ value }) => textOf(value)).join();
    };
    return read().catch((error: Error) => error.message);
  }

  /** Opens a watch stream. It records the values of events, and all else by its kind. */
  async watch(...requests: WatchRequest[]) {
    const seen: string[] = [];
    const send = ({ created, canceled, events, header }: WatchResponse): void => {
      seen.push(...events.map(({ kv }) => textOf(must(kv, 'an event has a key').value)));
      if (events.length > 0) return;
      seen.push(canceled ? 'canceled' : created ? 'created' : `progress ${header?.revision}`);
    };
    const end = (error: Error) => void seen.push(error.message);
    const sink = { send, end, bufferedBytes: 0, drained: () => {}, changed: () => {} };
    const [route] = this.server.streamRoutes.values();
    const session = route?.open(sink as never, ANONYMOUS) as unknown as StreamSession;
    for (const request of requests) session.receive(request);
    await this.#parent.pass();
    return { seen, session };
  }
}
