import { type HostLocation, hostOf, isLocation } from '../../api/placement/location.ts';
import {
  type Continent,
  nearestLocation,
  type Place,
  roundTripMs,
} from '../../api/placement/round_trips.ts';
import type { GatewayEnv, MemberNamespace } from '../../gateway/gateway_config.ts';
import { parsePairs } from '../../lib/pairs.ts';
import { type Prng, seededPrng } from '../../lib/prng.ts';
import type { Conditions } from './conditions.ts';
import { distantNamespace } from './distant_namespace.ts';
import type { OutputGate } from './output_gate.ts';

interface Env extends Pick<GatewayEnv, 'MEMBER' | 'ETCD_LOCATION_HINTS'> {
  /** The checked conditions as JSON. */
  readonly EDGETCD_CONDITIONS: string;
}

/** Where the gateway and the members are, and the faults that happen to them. */
export class LocalPlatform {
  readonly conditions: Conditions;
  readonly #prng: Prng;
  /** By the name of the object; those of ETCD_LOCATION_HINTS by the name of the member. */
  readonly #locations = new Map<string, HostLocation>();
  /** A gateway learns where the leader is, and keeps that for its env: each continent has one. */
  readonly #gatewayEnvs = new Map<Continent, object>();

  constructor(env: Env) {
    this.conditions = JSON.parse(env.EDGETCD_CONDITIONS) as Conditions;
    this.#prng = seededPrng(this.conditions.seed);
    for (const [member, hint] of parsePairs(env.ETCD_LOCATION_HINTS ?? '') ?? []) {
      this.#created(member, hint);
    }
  }

  /** The env of a gateway near the clients of a continent. */
  gatewayEnv<E extends object>(env: E, continent: Continent): E {
    const known = this.#gatewayEnvs.get(continent) ?? this.#envAt(env, () => continent, null);
    this.#gatewayEnvs.set(continent, known);
    return known as E;
  }

  /** The env of a member. */
  memberEnv<E extends object>(env: E, object: string, gate: OutputGate): E {
    return this.#envAt(env, () => this.#locationOf(object), gate);
  }

  /** The platform replaces an object at any time: its memory and its connections are lost. */
  crashLater(ctx: DurableObjectState): void {
    const { crashIntervalMs } = this.conditions;
    if (crashIntervalMs === 0) return;
    const inMs = -Math.log(1 - this.#prng.next()) * crashIntervalMs;
    setTimeout(() => ctx.abort('the platform replaces the object (crashIntervalMs)'), inMs);
  }

  #envAt<E extends object>(env: E, place: () => Place, gate: OutputGate | null): E {
    const { MEMBER, EDGETCD_CONDITIONS: _, ...rest } = env as E & Env;
    const { roundTripMs: given, overloadProbability } = this.conditions;
    const namespace: MemberNamespace = distantNamespace(MEMBER, {
      created: (object, hint) => this.#created(object, hint),
      durable: () => gate?.durable ?? null,
      roundTripMs: (object) => roundTripMs(place(), this.#locationOf(object), given),
      isRefused: () => overloadProbability > 0 && this.#prng.next() < overloadProbability,
      passesSockets: gate === null,
    });
    return { ...rest, MEMBER: namespace } as unknown as E;
  }

  /** Only the first use of an object decides where it is. */
  #created(name: string, hint: string): void {
    if (isLocation(hint) && !this.#locations.has(name)) this.#locations.set(name, hostOf(hint));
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
