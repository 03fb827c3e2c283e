import { setTimeout as sleep } from 'node:timers/promises';
import { create } from '@bufbuild/protobuf';
import { EtcdError, type View } from '../../src/client/index.ts';
import { KV, type RangeResponse } from '../../src/shared/api/gen/rpc_pb.ts';
import { concatBytes, utf8 } from '../../src/shared/lib/bytes.ts';
import { differenceOf } from '../sim/model/answer.ts';
import { holds } from '../sim/violation.ts';
import { connect, kvOf } from './doors/client.ts';
import { fingerprinted } from './history.ts';
import { DATA, prefixRange } from './keys.ts';
import type { Replay } from './replay.ts';
import type { Site } from './site.ts';

/** A few of the keys that other clients write, because each view hashes all its values. */
const PREFIX = `${DATA}1`;
const REFRESH_MS = 700;

/** A client with a view, which a watch feeds and reads refresh, during one scene. */
export class ViewReads {
  readonly #site: Site;
  readonly #views: { readonly revision: number; readonly response: RangeResponse }[] = [];

  constructor(site: Site) {
    this.#site = site;
  }

  /** @throws Violation if a view goes back, or the error that has ended the subscription */
  async run(signal: AbortSignal): Promise<void> {
    using etcd = connect(this.#site.target(0, 'user', false), undefined, false);
    const errors: unknown[] = [];
    // The first view must not be one from before the restore that has begun the scene.
    const options = { maxStalenessMs: 0, onError: (error: unknown) => errors.push(error) };
    let view: View | null = null;
    while (!signal.aborted && errors.length === 0) {
      try {
        if (view === null) view = this.#follow(await etcd.view(PREFIX, options));
        else await view.refresh();
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
      }
      await sleep(REFRESH_MS);
    }
    if (errors.length > 0) throw errors[0];
  }

  /** Y12: each view is the model's state at its revision. @throws Violation */
  check({ model }: Replay): void {
    const request = create(KV.method.range.input, prefixRange(PREFIX));
    for (const { revision, response } of this.#views) {
      const moment = { revision, compactRevision: -1, treeIndex: 0 };
      const difference = differenceOf(model.range(request, moment), response);
      holds(difference === null, 'Y12', () => `the view at ${revision} is wrong (${difference})`);
    }
  }

  #follow(first: View): View {
    const record = () => {
      const view = first.getSnapshot();
      const { revision } = view;
      const last = this.#views.at(-1)?.revision ?? 0;
      holds(revision >= last, 'Y12', () => `a view goes back from ${last} to ${revision}`);
      const kvs = Array.from(view, ([, kv]) => {
        return { ...kvOf(kv), key: concatBytes([utf8(PREFIX), kv.keyBytes]) };
      });
      const response = create(KV.method.range.output, { kvs, count: BigInt(view.size) });
      this.#views.push({ revision, response: fingerprinted(response) });
    };
    record();
    first.subscribe(record);
    return first;
  }
}
