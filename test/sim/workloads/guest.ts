import { create } from '@bufbuild/protobuf';
import { admitAs } from '../../../src/shared/api/auth/admission.ts';
import { Watch, WatchRequestSchema } from '../../../src/shared/api/gen/rpc_pb.ts';
import { utf8 } from '../../../src/shared/lib/bytes.ts';
import { callerOf } from '../checkers/freshness.ts';
import type { Cluster } from '../cluster.ts';
import { readRefusal } from '../model/auth.ts';
import { pick } from '../random.ts';
import type { Scene } from './scene.ts';
import { StreamClient } from './stream_client.ts';

type Stream = StreamClient<typeof Watch.method.watch.input, typeof Watch.method.watch.output>;

/** No client writes this key, so only a change of permissions can reach the guest's replica. */
const GUEST_KEY = utf8('guest');

/** A user that keeps a watch at a replica for as long as it may. */
export class Guest {
  readonly name: string;
  readonly #scene: Scene;
  readonly #cluster: Cluster;
  #stream: Stream | null = null;

  constructor(scene: Scene, cluster: Cluster, name: string) {
    this.name = name;
    this.#scene = scene;
    this.#cluster = cluster;
  }

  start(): void {
    this.#scene.later(this.#scene.world.plan.electionTimeoutMs, () => {
      if (this.#stream?.over !== false) this.#connect();
      this.start();
    });
  }

  /** The end of a watch for which the user has no permission any more, or null. */
  missing(): string | null {
    if (this.#stream?.over !== false) return null;
    const { rights } = this.#cluster.checkers.committed.model;
    const refusal = readRefusal(rights, callerOf(this.name, rights), GUEST_KEY, new Uint8Array());
    return refusal && `end of the watch of ${this.name} at ${this.#stream.instance.name}`;
  }

  #connect(): void {
    const { world, prng, context } = this.#scene;
    const instance = pick(prng, this.#cluster.edge.replicas).current;
    if (instance === null) return;
    let isCreated = false;
    const frame = ({ created, canceled }: { created: boolean; canceled: boolean }) => {
      if (canceled && isCreated) world.coverage.add('watchesRevoked');
      isCreated ||= created;
      if (canceled) stream.close();
    };
    const own = { ...context, timeoutMs: null, admission: admitAs(this.name) };
    const events = { frame, ended: () => {} };
    const stream: Stream = new StreamClient(world, instance, Watch.method.watch, events, 0, own);
    this.#stream = stream;
    stream.open();
    const requestUnion = { case: 'createRequest', value: { key: GUEST_KEY } } as const;
    stream.request(create(WatchRequestSchema, { requestUnion }));
  }
}
