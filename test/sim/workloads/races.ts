import { Compare_CompareTarget, KV, type TxnResponse } from '../../../src/shared/api/gen/rpc_pb.ts';
import { idempotencyLimits } from '../../../src/shared/config/idempotency.ts';
import { textOf, utf8 } from '../../../src/shared/lib/bytes.ts';
import type { CommittedEntry, CommittedLog } from '../checkers/committed_log.ts';
import { chance } from '../random.ts';
import { callMethod } from '../runtime.ts';
import { holds } from '../violation.ts';
import type { Scene } from './scene.ts';

const CLIENTS = 3;
const key = utf8('raced');

/** One transaction of a client, over all its attempts. */
interface Race {
  /** Its idempotency key, and the value that it writes. */
  readonly name: string;
  readonly modRevision: bigint;
  /** The highest revision that a client had seen before the first attempt. */
  readonly floor: number;
  readonly startUs: number;
  isLogged: boolean;
  hasWon: boolean;
  isToldLost: boolean;
}

/**
 * S10: clients read one key, and write it if it has not changed. They repeat their transactions at
 * any member, and some first attempts arrive after their repeats.
 */
export class RacingClients {
  readonly #scene: Scene;
  readonly #races = new Map<string, Race>();
  /** The highest revision of the key that a response has shown to be past. */
  #pastRevision = 0n;
  #seenRevision = 1;

  constructor(scene: Scene, log: CommittedLog) {
    this.#scene = scene;
    log.onCommit((entry) => this.#committed(entry));
  }

  start(): void {
    for (let i = 0; i < CLIENTS; i++) this.#read();
  }

  #read(): void {
    const scene = this.#scene;
    const { electionTimeoutMs, latencyMs } = scene.world.plan;
    scene.later(2 * electionTimeoutMs, () => this.#read());
    const [instance, past] = [scene.choose(), this.#pastRevision];
    if (instance === null) return;
    callMethod(instance, KV.method.range, { key }, scene.context, ({ response }) => {
      if (response === null) return;
      const revision = response.kvs[0]?.modRevision ?? 0n;
      holds(revision === 0n || revision > past, 'S10', () => `the key still has ${revision}`);
      this.#seenRevision = Math.max(this.#seenRevision, Number(response.header?.revision));
      for (const meanMs of [latencyMs, latencyMs, electionTimeoutMs]) {
        scene.later(meanMs, () => this.#race(revision));
      }
    });
  }

  #race(modRevision: bigint): void {
    const { prng, world } = this.#scene;
    const race: Race = {
      name: `race ${this.#races.size}`,
      modRevision,
      floor: this.#seenRevision,
      startUs: world.nowUs,
      isLogged: false,
      hasWon: false,
      isToldLost: false,
    };
    this.#races.set(race.name, race);
    const isOvertaken = chance(prng, 0.2);
    this.#send(race, isOvertaken ? race.floor : 0);
    if (!isOvertaken && chance(prng, 0.7)) return;
    const meanMs = chance(prng, 0.5) ? world.plan.latencyMs : world.plan.electionTimeoutMs;
    this.#scene.later(meanMs, () => this.#send(race, isOvertaken ? 0 : race.floor));
  }

  #send(race: Race, since: number): void {
    const instance = this.#scene.choose();
    if (instance === null) return;
    const targetUnion = { case: 'modRevision', value: race.modRevision } as const;
    const request = {
      compare: [{ key, target: Compare_CompareTarget.MOD, targetUnion }],
      success: [
        { request: { case: 'requestPut', value: { key, value: utf8(race.name) } } as const },
      ],
    };
    const context = { ...this.#scene.context, idempotency: { key: race.name, since } };
    callMethod(instance, KV.method.txn, request, context, ({ response }) => {
      if (response !== null) this.#answered(race, response);
    });
  }

  #answered(race: Race, { header, succeeded }: TxnResponse): void {
    const revision = Number(header?.revision);
    holds(revision >= race.floor, 'S10', () => `${race.name} gets the old revision ${revision}`);
    this.#seenRevision = Math.max(this.#seenRevision, revision);
    if (race.modRevision > this.#pastRevision) this.#pastRevision = race.modRevision;
    if (succeeded) return holds(race.hasWon, 'S10', () => `${race.name} has not won`);
    if (!race.isLogged) this.#scene.world.coverage.add('racesLostByRead');
    race.isToldLost = true;
    this.#check(race);
  }

  #committed({ command, answer }: CommittedEntry): void {
    const first = command?.request.case === 'txn' ? command.request.value.success[0] : undefined;
    if (first?.request.case !== 'requestPut') return;
    const race = this.#races.get(textOf(first.request.value.value));
    if (race === undefined) return;
    race.isLogged = true;
    race.hasWon ||= answer?.type === 'txn' && answer.succeeded;
    this.#check(race);
  }

  /** As for S9, the record need not know an attempt once minutes have passed by some clock. */
  #check({ name, startUs, hasWon, isToldLost }: Race): void {
    const { coverage, nowUs } = this.#scene.world;
    const isLate = (nowUs - startUs) / 1_000 > idempotencyLimits.doubtMs / 2;
    if (isLate || coverage.of('wallClockJumps') > 0) return;
    holds(!(hasWon && isToldLost), 'S10', () => `${name} has won, and is told that it has lost`);
  }
}
