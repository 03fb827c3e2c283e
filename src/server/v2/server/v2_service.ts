import type { Admission } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { isRefusal } from '../../../shared/api/v2/keys_request.ts';
import type { BasicCredentials, KeysWait, V2Call } from '../../../shared/api/v2/v2_call.ts';
import { insufficientCredentials, V2Error } from '../../../shared/api/v2/v2_error.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import type { Route } from '../../member/requests/service.ts';
import type { RunningMember } from '../../member/running_member.ts';
import type { StreamingResponse } from '../../member/streams/streaming_response.ts';
import type { SoftState } from '../../raft/ready.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { V2Logins } from './basic_auth.ts';
import { StoreStats } from './store_stats.ts';
import { V2Expirer } from './ttl_expirer.ts';
import { V2Auth } from './v2_auth.ts';
import { V2Discovery } from './v2_discovery.ts';
import { V2Keys } from './v2_keys.ts';
import { V2Members } from './v2_members.ts';
import { adminError, clusterHeader, keysError, refused, type V2Answer } from './v2_reply.ts';
import { V2Stats } from './v2_stats.ts';
import { V2WaitSink } from './v2_wait_sink.ts';
import { V2Waits } from './v2_waits.ts';
import { V2Hub } from './v2_watch_hub.ts';

/** etcd's v2 API at one member. */
export class V2Service {
  readonly keys: V2Keys;
  readonly waits: V2Waits;
  readonly expirer: V2Expirer;
  readonly hub: V2Hub;
  readonly #member: RunningMember;
  readonly #logins: V2Logins;
  readonly #members: V2Members;
  readonly #auth: V2Auth;
  readonly #stats: V2Stats;
  readonly #discovery: V2Discovery;
  readonly #storeStats = new StoreStats();

  /** @param routes the v3 methods: both APIs change the same members */
  constructor(member: RunningMember, routes: ReadonlyMap<string, Route>, onWatcher = () => {}) {
    this.#member = member;
    this.hub = new V2Hub({
      source: () => member.machine.v2,
      // History is part of the state: if it cannot be read, the member stops.
      soon: (callback) => member.environment.soon(() => member.node.guard(callback)),
      onAdded: onWatcher,
    });
    this.#logins = new V2Logins(member);
    this.keys = new V2Keys(member, this.#storeStats);
    this.#discovery = new V2Discovery(this.keys);
    this.waits = new V2Waits(member, this.hub, this.#logins);
    this.expirer = new V2Expirer(member);
    this.#members = new V2Members(member, routes);
    this.#auth = new V2Auth(member, this.#logins);
    this.#stats = new V2Stats(member, this.#storeStats, () => this.hub.count);
  }

  /** Call it for each applied entry, in order. */
  applied(result: ApplyResult): void {
    const name = result.command.request.case;
    if (name === undefined || !name.startsWith('v2')) return;
    this.#storeStats.applied(result);
    if (result.v2Changes === null) return;
    this.hub.applied(result.v2Changes);
    if (name !== 'v2Change' && name !== 'v2Expire') this.waits.recheck();
  }

  /** A snapshot has replaced the state. */
  restored(): void {
    this.hub.restored();
    this.waits.recheck();
  }

  softStateChanged(state: SoftState): void {
    this.#stats.softStateChanged(state);
  }

  /** Serves a request that waits for events. @param hints headers for the gateway */
  wait(body: string, hints: () => Record<string, string>): StreamingResponse {
    const sink = new V2WaitSink(hints, this.#member.environment.nowMs());
    const refusal = this.#refusal();
    if (refusal !== null) {
      sink.answer(refusal);
      return sink.streamingResponse;
    }
    const opened = this.waits.open(JSON.parse(body) as KeysWait, sink);
    sink.streamingResponse.whenOver(() => inBackground(opened.then((close) => close())));
    return sink.streamingResponse;
  }

  /** Serves any request that does not wait. Errors become responses. */
  async call(
    call: V2Call,
    credentials: BasicCredentials,
    admission?: Admission,
  ): Promise<V2Answer> {
    try {
      return this.#refusal() ?? (await this.#serve(call, credentials, admission));
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      const { clusterId } = this.#member.environment.identity;
      if (call.kind === 'keys' || call.kind === 'discovery') return keysError(error, clusterId);
      const isAdmin = call.kind === 'members' || call.kind === 'auth';
      return adminError(error, isAdmin ? clusterHeader(clusterId) : {});
    }
  }

  /** @throws EtcdError */
  async #serve(
    call: V2Call,
    credentials: BasicCredentials,
    admission?: Admission,
  ): Promise<V2Answer> {
    switch (call.kind) {
      case 'keys': {
        const { request } = call;
        if (isRefusal(request)) throw new V2Error(request.errorCode, request.cause, 0);
        return this.keys.serve(request, await this.#logins.userOf(credentials));
      }
      case 'discovery':
        return this.#discovery.serve(call.request);
      case 'members':
        await this.#userOf(credentials, call.request.method === 'GET');
        return this.#members.serve(call.request, admission, call.origin);
      case 'auth': {
        const isFree = call.request.method === 'GET' && call.request.rest === 'enable';
        return this.#auth.serve(call.request, await this.#userOf(credentials, isFree));
      }
      case 'peers':
        return this.#members.peers(call.origin);
      case 'machines':
      case 'stats':
        await this.#userOf(credentials, true);
        return call.kind === 'stats'
          ? this.#stats.serve(call.of)
          : this.#members.machines(call.origin);
    }
  }

  /** Counts a request. Returns the response if the cluster refuses it, otherwise null. */
  #refusal(): V2Answer | null {
    try {
      this.#member.requestLimit?.count();
      if (this.#member.environment.named?.isIncomplete) throw EtcdError.of('incompleteCopy');
      return null;
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      return refused(error, this.#member.environment.identity.clusterId);
    }
  }

  /**
   * The user of a request that does not concern keys. @throws EtcdError
   * @param isFree the request needs no administrator, and in an open deployment no user at all
   */
  async #userOf(credentials: BasicCredentials, isFree: boolean): Promise<string> {
    if (isFree && this.#member.environment.config.auth.open) return '';
    const user = await this.#logins.userOf(credentials);
    if (!isFree && !this.#logins.accounts.mayAdministrate(user)) throw insufficientCredentials();
    return user;
  }
}
