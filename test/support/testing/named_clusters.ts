import { runInThisContext } from 'node:vm';
import { ClusterClock } from '../../../src/testing/clock.ts';
import { WorkerRequest } from '../../../src/testing/platform/http.ts';
import { Isolate } from '../../../src/testing/platform/isolate.ts';
import { MemberObject } from '../../../src/testing/platform/member_object.ts';
import { checkedBudget } from './budget_plugin.ts';

// Plain JavaScript without declarations, because a build runs it without a loader.
const { workerLoader } = (await import('../../../src/build/build_testing.mjs' as string)) as {
  workerLoader(plugins: object[]): Promise<string>;
};

/** A script that defines `loadWorker`. */
export const workerSource = (...plugins: object[]) => workerLoader([checkedBudget, ...plugins]);
runInThisContext(await workerSource());

/** A call from a gateway or a member to an object. */
export interface ObjectCall {
  readonly from: Isolate;
  readonly to: MemberObject;
  readonly method: string;
  readonly values: readonly unknown[];
}

/** Carries calls to objects, and may lose or delay them. */
export type Network = <T>(call: ObjectCall, deliver: () => Promise<T>) => Promise<T>;

/** Which cluster a request of an embedding Worker is for. */
export interface Target {
  readonly cluster?: string;
  readonly role?: string;
}

/** A gateway in an isolate of its own. */
export interface Gateway {
  readonly isolate: Isolate;
  fetch(path: string, init?: RequestInit, target?: Target): Promise<Response>;
}

/**
 * The product on the stand-ins for the platform, with several gateways, and with a network that the
 * test controls.
 */
export class NamedClusterSite {
  readonly clock = new ClusterClock();
  /** The location of the first stub of each object, the only one that the platform follows. */
  readonly hints = new Map<string, string | undefined>();
  readonly #variables: Readonly<Record<string, string>>;
  readonly #network: Network;
  readonly #objects = new Map<string, MemberObject>();
  readonly #gateways: Gateway[] = [];

  constructor(variables: Readonly<Record<string, string>>, network: Network) {
    this.#network = network;
    this.#variables = {
      EDGETCD_CLUSTER: 'edgetcd',
      ETCD_INITIAL_CLUSTER: 'm1=do://m1',
      ALLOW_NONE_AUTHENTICATION: 'yes',
      ETCD_LOG_LEVEL: 'error',
      EDGETCD_ACCESS_LOG: 'off',
      EDGETCD_QUIESCE_AFTER: '500',
      EDGETCD_FEATURE_DELAY: '0',
      ...variables,
    };
  }

  get objects(): readonly MemberObject[] {
    return [...this.#objects.values()];
  }

  /** The objects of a named cluster in all jurisdictions. */
  objectsOf(cluster: string): readonly MemberObject[] {
    return this.objects.filter(({ name }) => name.startsWith(`edgetcd/clusters/${cluster}/`));
  }

  /** Sends a request to a gateway that has learned nothing yet, without the cost of an isolate. */
  fetchAnew(path: string, init?: RequestInit): Promise<Response> {
    const { isolate } = this.#gateways[0] ?? this.openGateway();
    const request = new WorkerRequest(`http://edge.example${path}`, init);
    return isolate.worker.default.fetch(request, this.#bindings(isolate), undefined);
  }

  openGateway(): Gateway {
    const isolate = new Isolate(this.clock);
    const env = this.#bindings(isolate);
    const serve = isolate.worker.default.fetch as (
      request: Request,
      env: object,
      target?: Target,
    ) => Promise<Response>;
    const gateway: Gateway = {
      isolate,
      fetch: (path, init, target) =>
        serve(new WorkerRequest(`http://edge.example${path}`, init), env, target),
    };
    this.#gateways.push(gateway);
    return gateway;
  }

  /** The object that leads a cluster. @param path such as `/clusters/a` for a named one */
  async leader(path = ''): Promise<MemberObject> {
    const post = async (method: string) => {
      const response = this.fetchAnew(`${path}/v3/${method}`, { method: 'POST', body: '{}' });
      return (await this.clock.hurry(response, 60_000)).json();
    };
    const { leader } = (await post('maintenance/status')) as { leader: string };
    const { members } = (await post('cluster/member/list')) as {
      members: { ID: string; name: string }[];
    };
    return this.#object(`edgetcd${path}/${members.find(({ ID }) => ID === leader)?.name}`, '');
  }

  /** Replaces variables, and ends all instances. */
  deploy(variables: Readonly<Record<string, string>>): void {
    Object.assign(this.#variables, variables);
    for (const object of this.objects) object.end();
  }

  close(): void {
    for (const object of this.objects) object.stop();
    for (const { isolate } of this.#gateways) isolate.end();
    this.clock.close();
  }

  #bindings(from: Isolate): object {
    const objectsOf = (jurisdiction = '') => ({
      getByName: (name: string, { locationHint }: { readonly locationHint?: string } = {}) => {
        if (!this.hints.has(name)) this.hints.set(name, locationHint);
        return this.#stub(from, this.#object(name, jurisdiction));
      },
      jurisdiction: objectsOf,
    });
    return { ...this.#variables, MEMBER: objectsOf() };
  }

  #object(name: string, jurisdiction: string): MemberObject {
    const id = `${jurisdiction} ${name}`;
    const known = this.#objects.get(id);
    if (known !== undefined) return known;
    const object = new MemberObject(name, this.clock, (caller) => this.#bindings(caller));
    this.#objects.set(id, object);
    return object;
  }

  #stub(from: Isolate, to: MemberObject): object {
    const stub = to.stub(from);
    return new Proxy(stub, {
      get: (_, method) => {
        const call = Reflect.get(stub, method) as (...values: unknown[]) => Promise<unknown>;
        return (...values: unknown[]) =>
          this.#network({ from, to, method: String(method), values }, () => call(...values));
      },
    });
  }
}

/** A network that loses nothing. */
export const reliable: Network = (_, deliver) => deliver();
