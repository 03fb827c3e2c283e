import type { Network } from '../network.ts';
import type { ObjectInstance } from '../object_instance.ts';
import { exponential } from '../random.ts';
import type { ServingInstance } from '../serving.ts';
import type { World } from '../world.ts';

/** A member or a replica, as a stub reaches it. */
export interface Callee<I extends ServingInstance = ServingInstance> {
  readonly id: string;
  readonly current: I | null;
}

/** An instance of an object, or an isolate. */
export interface Caller extends Pick<ObjectInstance, 'step'> {
  readonly id: string;
  /** Sends once the caller's earlier writes are durable. */
  gate(send: () => void): void;
}

/**
 * Calls of an object's methods from another continent. Request and response pass the output gate of
 * their sender, and both can be late or lost. A call that is lost may never end.
 */
export class Calls {
  readonly #world: World;
  readonly #network: Network;

  constructor(world: World, network: Network) {
    this.#world = world;
    this.#network = network;
  }

  /** @param mayRepeat the request may arrive twice */
  call<I extends ServingInstance, T>(
    from: Caller,
    to: Callee<I>,
    method: string,
    serve: (instance: I) => Promise<T>,
    mayRepeat: boolean,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      let hasArrived = false;
      const fail = () => from.step('has no answer', to.id, () => reject(new Error('no answer')));
      const respond = (instance: I, reply: T) => {
        const arrive = () => from.step('is answered', to.id, () => resolve(reply));
        const send = () => this.#carry(to.id, from.id, arrive, fail);
        instance.step('responds', method, () => instance.gate(send));
      };
      const arrive = () => {
        if (hasArrived && !mayRepeat) return;
        hasArrived = true;
        const instance = to.current;
        if (instance === null) return fail();
        const run = () => instance.track(serve(instance).then((reply) => respond(instance, reply)));
        instance.serve('is called', method, run, fail);
      };
      from.gate(() => this.#carry(from.id, to.id, arrive, fail));
    });
  }

  #carry(from: string, to: string, arrive: () => void, lose: () => void): void {
    const { prng, plan } = this.#world;
    this.#network.carry(from, to, arrive, lose, exponential(prng, plan.edge?.distanceMs ?? 0));
  }
}
