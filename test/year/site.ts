import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { runInThisContext } from 'node:vm';
import type * as client from '../../src/client/index.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { KINDS, type Usage } from '../../src/shared/metrics/usage.ts';
import { ClusterClock } from '../../src/testing/clock.ts';
import { Deployment } from '../../src/testing/platform/deployment.ts';
import type { MemberObject } from '../../src/testing/platform/member_object.ts';
import { quietBindings } from '../support/deployment.ts';

export const SHAPES = ['one', 'three', 'named'] as const;
export type Shape = (typeof SHAPES)[number];

export const QUOTA_BYTES = 500_000;
const NAME = 'app';
/** No step of the app takes this long, also during an election. */
const STEP_MS_MAX = 120_000;

/** Loads the Worker of a checkout into this process. @returns its client */
export async function loadProduct(checkout: string): Promise<typeof client> {
  const load = (path: string) => import(pathToFileURL(resolve(checkout, path)).href);
  // Releases up to 0.1.0 have the build in src/testing.
  const builds = ['src/build/build_testing.mjs', 'src/testing/build.mjs'];
  const build = builds.find((path) => existsSync(resolve(checkout, path)));
  const { workerLoader } = await load(must(build, `${checkout} is a checkout of edgetcd`));
  runInThisContext(await workerLoader());
  return load('src/client/index.ts');
}

/** A deployment with a root password and a small quota, on the platform of the test clusters. */
export class Site {
  readonly clock = new ClusterClock();
  /** The largest database of a member after any step so far. */
  peakBytes = 0;
  readonly #product: typeof client;
  readonly #shape: Shape;
  readonly #deployment: Deployment;

  constructor(product: typeof client, shape: Shape) {
    this.#product = product;
    this.#shape = shape;
    const members = shape === 'three' ? ['m1', 'm2', 'm3'] : ['m1'];
    this.#deployment = new Deployment(this.clock, {
      ...quietBindings,
      EDGETCD_CLUSTER: 'edgetcd',
      ALLOW_NONE_AUTHENTICATION: 'no',
      ETCD_ROOT_PASSWORD: 'the password of root',
      ETCD_INITIAL_CLUSTER: members.map((name) => `${name}=do://${name}`).join(),
      ETCD_QUOTA_BACKEND_BYTES: `${QUOTA_BYTES}`,
    });
  }

  /** The objects of the app's cluster. */
  get members(): readonly MemberObject[] {
    const { objects } = this.#deployment;
    return objects.filter(({ name }) => this.#shape !== 'named' || name.includes(`/${NAME}/`));
  }

  client(): client.Etcd {
    const target = { role: 'root', ...(this.#shape === 'named' && { cluster: NAME }) };
    const fetch: Deployment['fetch'] = (input, init) =>
      this.#deployment.fetch(input, init, undefined, target);
    return new this.#product.Etcd({ binding: { fetch }, clock: this.clock });
  }

  /** Moves the clock for as long as the work waits for timers. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    // A builder of an earlier release sends its write again at each await.
    const result = await this.clock.hurry((async () => work())(), STEP_MS_MAX);
    this.peakBytes = Math.max(this.peakBytes, ...this.members.map((each) => each.storedBytes));
    return result;
  }

  /** Ends all instances. Their rows and alarms stay. */
  deploy(): void {
    for (const object of this.#deployment.objects) object.end();
  }

  /** What the members have used in this calendar month, by their own meter. */
  async usage(etcd: client.Etcd): Promise<Usage> {
    const lines = (await this.run(() => etcd.maintenance.metrics())).split('\n');
    const entries = KINDS.map((kind) => {
      const name = `edgetcd_deployment_month_usage{kind="${kind}"} `;
      const line = lines.find((each) => each.startsWith(name));
      if (line === undefined) throw new Error(`the metrics lack ${name}`);
      return [kind, Number(line.slice(name.length))];
    });
    return Object.fromEntries(entries);
  }

  close(): Promise<void> {
    return this.#deployment.close();
  }
}
