import type { GatewayEnv, MemberNamespace } from '../../server/gateway/options/gateway_config.ts';
import { type HostLocation, hostOf, isLocation } from '../../shared/api/placement/location.ts';
import {
  type Continent,
  nearestLocation,
  type Place,
  roundTripMs,
} from '../../shared/api/placement/round_trips.ts';
import { silenceLimits } from '../../shared/config/calls/silence.ts';
import { platformLimits } from '../../shared/config/platform.ts';
import { mayWakeOthers } from '../../shared/lib/cross_request.ts';
import { Cache } from '../../shared/lib/lru_cache.ts';
import { parsePairs } from '../../shared/lib/pairs.ts';
import { type Prng, seededPrng } from '../../shared/lib/prng.ts';
import {
  type Conditions,
  ConditionsError,
  DEFAULTS,
  type Deploy,
  FAR_MS,
  type Fault,
} from './conditions.ts';
import { DailyLimits } from './daily_limits.ts';
import { distantNamespace } from './distant_namespace.ts';
import { createScope, Invocation } from './invocation.ts';
import { type Bill, Meter } from './meter.ts';
import type { OutputGate } from './output_gate.ts';
import { StorageFaults } from './storage_faults.ts';
import { type Version, Versions } from './versions.ts';

interface Env extends Pick<GatewayEnv, 'MEMBER' | 'ETCD_LOCATION_HINTS'> {
  /** The checked conditions as JSON. */
  readonly EDGETCD_CONDITIONS: string;
}

/** The object that makes a call. */
interface Caller {
  readonly name: string;
  readonly gate: OutputGate;
  readonly meter: Meter;
  readonly invocation: Invocation;
  readonly version: Version;
}

/** Where the gateway and the members are, and the faults that happen to them. */
export class LocalPlatform {
  readonly conditions: Conditions;
  /** By the name of the object. */
  readonly bills: Record<string, Bill> = {};
  /** Null except on the Free plan. */
  readonly dailyLimits: DailyLimits | null;
  readonly versions: Versions;
  readonly #prng: Prng;
  readonly #requests = createScope<Invocation>();
  /** The requests of Workers that call through a service binding, by the id from their client. */
  readonly #callers = new Cache<Invocation>(silenceLimits.boundRequestsMax, Infinity);
  readonly #events = createScope<Meter>();
  /** The depth of the newest call to each object. Locally all objects share this isolate. */
  readonly #depths = new Map<string, number>();
  /** By the name of the object; those of ETCD_LOCATION_HINTS by the name of the member. */
  readonly #locations = new Map<string, HostLocation>();
  /** By the name of the object, like {@link #far}. */
  readonly #storage = new Map<string, StorageFaults>();
  readonly #far = new Map<string, boolean>();
  /** By continent and version. A gateway learns where the leader is, and keeps that for its env. */
  readonly #gatewayEnvs = new Map<string, object>();

  constructor(env: Env) {
    this.conditions = { ...DEFAULTS, ...JSON.parse(env.EDGETCD_CONDITIONS) };
    if (this.#events) Meter.countTimers(this.#events);
    else
      console.warn(
        'without the flag nodejs_compat, the conditions count no subrequests and no timers',
      );
    this.#prng = seededPrng(this.conditions.seed);
    this.versions = new Versions(this.#prng);
    const { plan, dailyShare } = this.conditions;
    this.dailyLimits = plan === 'free' ? new DailyLimits(this.bills, dailyShare) : null;
    for (const [member, hint] of parsePairs(env.ETCD_LOCATION_HINTS ?? '') ?? []) {
      this.#created(member, hint);
    }
  }

  /** Gateways start anew, and each object changes when it next starts. */
  deploy(deploy: Deploy): void {
    this.versions.deploy(deploy);
    this.#gatewayEnvs.clear();
  }

  /** @throws ConditionsError */
  inject(fault: Fault): void {
    const names = [...this.#storage.keys()];
    const hit = names.filter((name) => memberOf(name) === fault.member);
    for (const name of hit) this.storageOf(name).inject(fault);
    if (hit.length > 0) return;
    const known = [...new Set(names.map(memberOf))].sort().join(', ') || 'none so far';
    throw new ConditionsError(`member must be one that has started: ${known}`);
  }

  storageOf(object: string): StorageFaults {
    const storage = this.#storage.get(object) ?? new StorageFaults(this.conditions, this.#prng);
    this.#storage.set(object, storage);
    return storage;
  }

  /** The env of a gateway near the clients of a continent. */
  gatewayEnv<E extends object>(env: E, continent: Continent): E {
    const { gatewayRequests } = this.conditions;
    const version = this.versions.ofRequest();
    const key = continent + version;
    if (gatewayRequests > 0 && this.#prng.next() * gatewayRequests < 1)
      this.#gatewayEnvs.delete(key);
    const known = this.#gatewayEnvs.get(key) ?? this.#envAt(env, version, () => continent, null);
    this.#gatewayEnvs.set(key, known);
    return known as E;
  }

  /** The env of a member. */
  memberEnv<E extends object>(env: E, object: Caller): E {
    return this.#envAt(env, object.version, () => this.#locationOf(object.name), object);
  }

  /**
   * Runs a request to the Worker, with limits of its own.
   * @param callerId names the request of another Worker, whose connections this one shares
   */
  async serve<R>(work: () => Promise<R>, callerId: string | null): Promise<R> {
    if (!this.#requests) return work();
    const { plan, openCallsMax } = this.conditions;
    const own = new Invocation(plan, 1, openCallsMax);
    if (callerId === null || !mayWakeOthers()) return this.#requests.run(own, work);
    const caller = this.#callers.get(callerId) ?? own;
    this.#callers.set(callerId, caller, 0);
    // The runtime cancels a request that waits only for another one.
    const alive = setInterval(() => {}, platformLimits.waitUntilMs);
    try {
      return await this.#requests.run(caller.bound(), work);
    } finally {
      clearInterval(alive);
    }
  }

  /** @param called the object whose call it is; otherwise no call has caused it */
  invocation(called?: string): Invocation {
    return new Invocation(
      this.conditions.plan,
      called === undefined ? 1 : this.#depths.get(called),
    );
  }

  /** The meter of a new instance. */
  meterOf(object: string): Meter {
    this.bills[object] ??= { requests: 0, rowsRead: 0, rowsWritten: 0, activeSeconds: 0 };
    return new Meter(this.bills[object], this.#events);
  }

  alarmDelayMs(): number {
    const { alarmDelayMs: high, alarmDelayMsMin: low } = this.conditions;
    return high <= low ? low : low + Math.round(this.#prng.next() * (high - low));
  }

  /** The platform replaces an object at any time: its memory and its connections are lost. */
  crashLater(ctx: DurableObjectState): void {
    const { crashIntervalMs } = this.conditions;
    if (crashIntervalMs === 0) return;
    const inMs = -Math.log(1 - this.#prng.next()) * crashIntervalMs;
    setTimeout(() => ctx.abort('the platform replaces the object (crashIntervalMs)'), inMs);
  }

  #envAt<E extends object>(env: E, version: Version, place: () => Place, caller: Caller | null): E {
    const { MEMBER, EDGETCD_CONDITIONS: _, ...rest } = env as E & Env;
    const { roundTripMs: given, overloadProbability } = this.conditions;
    const namespace: MemberNamespace = distantNamespace(MEMBER, {
      created: (object, hint) => this.#created(object, hint),
      durable: () => caller?.gate.durable ?? null,
      invocation: () => caller?.invocation ?? this.#requests?.getStore() ?? this.invocation(),
      arrives: (object, depth) => this.#depths.set(object, depth),
      opened: (socket) => caller?.meter.socket(socket),
      roundTripMs: (object) => {
        const isFar = this.#isFar(object) || (caller !== null && this.#isFar(caller.name));
        const ms = roundTripMs(place(), this.#locationOf(object), given);
        return isFar ? Math.max(ms, FAR_MS) : ms;
      },
      isRefused: () => overloadProbability > 0 && this.#prng.next() < overloadProbability,
      passesSockets: caller === null,
    });
    return { ...rest, ...JSON.parse(version), MEMBER: namespace } as unknown as E;
  }

  /** Only the first use of an object decides where it is. */
  #created(name: string, hint: string): void {
    if (isLocation(hint) && !this.#locations.has(name)) this.#locations.set(name, hostOf(hint));
  }

  #isFar(object: string): boolean {
    const { farProbability } = this.conditions;
    if (farProbability === 0) return false;
    if (!this.#far.has(object)) this.#far.set(object, this.#prng.next() < farProbability);
    return this.#far.get(object) === true;
  }

  #locationOf(object: string): HostLocation {
    const { client, roundTripMs: given } = this.conditions;
    const hinted = this.#locations.get(object) ?? this.#locations.get(memberOf(object));
    return hinted ?? nearestLocation(client, given);
  }
}

/** Objects are named `<cluster>/<member>`. */
function memberOf(object: string): string {
  return object.slice(object.lastIndexOf('/') + 1);
}
