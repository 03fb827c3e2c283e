import { Dispatcher, type Host, type ServingMember } from '../../src/server/member/rpc/dispatch.ts';
import type { StateMachine } from '../../src/server/state/state_machine.ts';
import { EtcdError } from '../../src/shared/api/errors/error.ts';
import type { ObjectInstance } from './object_instance.ts';
import type { Detail } from './trace.ts';

/** An instance of a member or of a replica, as its clients use it. */
export interface ServingInstance extends ObjectInstance {
  readonly id: string;
  readonly node: { readonly machine: StateMachine };
  readonly runtime: ServingMember;
  readonly dispatcher: Dispatcher;
  /** A client's request. As in production, it waits until the instance is ready to serve. */
  serve(verb: string, detail: Detail, run: () => void, refuse: () => void): void;
}

const UNMETERED: Omit<Host, 'unexpected'> = {
  meter: { started: () => 0, streamStarted: () => 0, handled() {}, received() {}, sent() {} },
  active: { begin() {}, end() {} },
  unavailable: null,
};

/** The dispatcher of an instance. A defect that it would hide from a client ends the run. */
export function dispatcherOf(instance: ServingInstance): Dispatcher {
  return new Dispatcher(instance.runtime, {
    ...UNMETERED,
    unexpected: (_path, error) => {
      instance.fatal(error instanceof Error ? error : new Error(String(error)));
      return EtcdError.of('internal');
    },
  });
}
