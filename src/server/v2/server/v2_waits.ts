import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { KeysRequest } from '../../../shared/api/v2/keys_request.ts';
import type { KeysWait } from '../../../shared/api/v2/v2_call.ts';
import { insufficientCredentials } from '../../../shared/api/v2/v2_error.ts';
import { encodeV2Event } from '../../../shared/api/v2/v2_event.ts';
import { limits } from '../../../shared/config.ts';
import type { RunningMember } from '../../member/running_member.ts';
import type { PastEvent } from '../../state/v2/event_history.ts';
import type { V2Logins } from './basic_auth.ts';
import { DISCOVERY_USER } from './v2_discovery.ts';
import { checkReadable, indexHeaders, shownToClients, treePath } from './v2_keys.ts';
import { clusterHeader, keysError, type V2Answer } from './v2_reply.ts';
import type { V2Hub } from './v2_watch_hub.ts';

/** Sends a response whose body may follow much later than its head. */
export interface V2Outlet {
  readonly bufferedBytes: number;
  /** Sends the head, with status 200. */
  begin(headers: Readonly<Record<string, string>>): void;
  write(text: string): void;
  /** Sends a complete response instead. */
  answer(answer: V2Answer): void;
  end(): void;
  /** Breaks off the response, so that the client repeats its request. */
  break(reason: string): void;
}

interface Wait {
  readonly outlet: V2Outlet;
  readonly request: KeysRequest;
  readonly user: string;
  readonly byToken: boolean;
  cancel: () => void;
}

/**
 * Requests that wait for events. As in etcd, the head is sent at once: clients take from it the
 * index from which they wait.
 */
export class V2Waits {
  readonly #member: RunningMember;
  readonly #hub: V2Hub;
  readonly #logins: V2Logins;
  readonly #open = new Set<Wait>();
  #byToken = 0;

  constructor(member: RunningMember, hub: V2Hub, logins: V2Logins) {
    this.#member = member;
    this.#hub = hub;
    this.#logins = logins;
  }

  get count(): number {
    return this.#open.size;
  }

  /** @returns a function to call when the client disconnects */
  async open({ request, credentials, byToken }: KeysWait, outlet: V2Outlet): Promise<() => void> {
    try {
      const user = byToken ? DISCOVERY_USER : await this.#logins.userOf(credentials);
      const wait: Wait = { outlet, request, user, byToken: byToken === true, cancel: () => {} };
      this.#begin(wait);
      return () => this.#close(wait);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      outlet.answer(keysError(error, this.#member.environment.identity.clusterId));
      return () => {};
    }
  }

  /** Users, roles or permissions have changed. */
  recheck(): void {
    for (const wait of [...this.#open]) {
      const { request, user, outlet } = wait;
      if (this.#mayRead(request, user)) continue;
      this.#close(wait);
      outlet.break(insufficientCredentials().reason);
    }
  }

  /** @throws EtcdError before anything is sent */
  #begin(wait: Wait): void {
    const { request, user, outlet, byToken } = wait;
    const { machine, environment, node } = this.#member;
    // Anonymous clients of the discovery service must leave room for others.
    const { watchesMax } = environment.config;
    const isFull = this.#open.size >= Math.min(limits.v2WaitsMax, watchesMax);
    if (isFull || (byToken && this.#byToken >= limits.discoveryWaitsMax)) {
      throw EtcdError.of('tooManyV2Waits');
    }
    const { path, recursive, stream, waitIndex } = request;
    checkReadable(machine.v2, user, path, recursive);
    const past: PastEvent[] = [];
    let isOpen = false;
    const spec = { path: treePath(path), recursive, stream, fromIndex: waitIndex };
    wait.cancel = this.#hub.watch(spec, {
      event: (event) => (isOpen ? this.#tell(wait, event) : past.push(event)),
      lost: () => {
        this.#close(wait);
        outlet.break('events were missed');
      },
    });
    isOpen = true;
    this.#open.add(wait);
    if (byToken) this.#byToken++;
    outlet.begin({
      ...clusterHeader(environment.identity.clusterId),
      ...indexHeaders(machine.v2.index, machine.appliedIndex, node.soft.term),
      'Content-Type': 'application/json',
    });
    for (const event of past) this.#tell(wait, event);
  }

  #tell(wait: Wait, event: PastEvent): void {
    const { outlet, request } = wait;
    if (!this.#open.has(wait)) return;
    outlet.write(encodeV2Event(shownToClients(event)));
    if (!request.stream) {
      this.#close(wait);
      outlet.end();
    } else if (outlet.bufferedBytes > limits.v2WaitBufferBytesMax) {
      this.#close(wait);
      outlet.break('the client does not read');
    }
  }

  #close(wait: Wait): void {
    if (!this.#open.delete(wait)) return;
    if (wait.byToken) this.#byToken--;
    wait.cancel();
  }

  #mayRead({ path, recursive }: KeysRequest, user: string): boolean {
    try {
      checkReadable(this.#member.machine.v2, user, path, recursive);
      return true;
    } catch {
      return false;
    }
  }
}
