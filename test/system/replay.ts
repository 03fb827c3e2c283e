import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { CommandSchema } from '../../src/shared/api/gen/command_pb.ts';
import { must } from '../../src/shared/lib/assert.ts';
import type { ModelAnswer } from '../sim/model/answer.ts';
import { ModelMachine } from '../sim/model/machine.ts';
import { LOCK } from './keys.ts';

export type Request = NonNullable<MessageInitShape<typeof CommandSchema>['request']>;

/** The simulator's model with its commands, so that it can go back to a backup. */
export class Replay {
  readonly model = new ModelMachine([]);
  /** Each with the revision after it. A step without a request is a restore. */
  readonly #steps: { request: Request | null; revision: number }[] = [];
  readonly #granted = new Set<bigint>();
  #sequence = 0n;
  /** The leases that the last restore has ended, because they held a place in the lock. */
  endedLeases: readonly bigint[] = [];
  /** The highest fencing token that a client has got, and the same before the last restore. */
  readonly tokens = { highest: 0, beforeRestore: 0 };

  get revision(): number {
    return this.model.store.revision;
  }

  get leasedKeys(): string[] {
    return this.model.leases.flatMap((id) => this.model.keysOf(id));
  }

  apply(request: Request): ModelAnswer {
    // A grant has no revision, so the history does not tell its place.
    const lease = request.case === 'put' ? (request.value.lease ?? 0n) : 0n;
    if (lease !== 0n && !this.#granted.has(lease)) {
      this.#granted.add(lease);
      this.#execute({ case: 'leaseGrant', value: { ID: lease } });
    }
    const answer = this.#execute(request);
    this.#steps.push({ request, revision: this.revision });
    return answer;
  }

  /** The state of a backup, at the revision to which the restore has raised it. */
  restored(backupRevision: number, revision: number): Replay {
    const replay = new Replay();
    const steps = this.#steps.filter((step) => step.revision <= backupRevision);
    for (const step of [...steps, { request: null, revision }]) {
      if (step.request !== null) replay.apply(step.request);
      else {
        replay.#endPlaces();
        replay.model.store.revision = step.revision;
        replay.#steps.push(step);
      }
    }
    replay.tokens.highest = replay.tokens.beforeRestore = this.tokens.highest;
    return replay;
  }

  #endPlaces(): void {
    const holdsPlace = (id: bigint) => this.model.keysOf(id).some((key) => key.startsWith(LOCK));
    this.endedLeases = this.model.leases.filter(holdsPlace);
    for (const ID of this.endedLeases) this.#execute({ case: 'leaseRevoke', value: { ID } });
  }

  #execute(request: Request): ModelAnswer {
    const command = create(CommandSchema, { sequence: ++this.#sequence, request });
    return must(this.model.apply(command, 0), 'each command has a new number');
  }
}
