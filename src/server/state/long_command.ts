import { create, fromBinary } from '@bufbuild/protobuf';
import type { Command } from '../../shared/api/gen/command_pb.ts';
import { DeleteRangeResponseSchema, ResponseOpSchema } from '../../shared/api/gen/rpc_pb.ts';
import { marshalledSize } from '../../shared/api/protobuf/message_size.ts';
import { encodeBinary } from '../../shared/api/protobuf/protobuf.ts';
import { loneMemory } from '../../shared/config/memory.ts';
import { limits } from '../../shared/config.ts';
import { BinaryReader, BinaryWriter } from '../../shared/lib/binary.ts';
import type { Sliced } from '../../shared/lib/sliced.ts';
import { type CommandResult, committed, evaluateSliced, rolledBack } from './commands.ts';
import { IdempotencyRecord } from './idempotency/record.ts';
import type { UnfinishedEntry } from './meta.ts';
import type { Change } from './mvcc/change.ts';
import { intersection, prefixRange } from './mvcc/key_range.ts';
import { OBJECTS_PER_CHANGE } from './mvcc/mvcc.ts';
import { ResponseRoom } from './mvcc/response_room.ts';
import { digestOf, NO_DIGEST } from './outcome_checksum.ts';
import { Run } from './run.ts';
import type { Store } from './store/store.ts';
import type { KeyRange } from './store/table_store.ts';

/** What a slice of a long command has done. */
export type Slice =
  | { readonly outcome: CommandResult }
  /** The caller flushes these changes together with `unfinished`. */
  | { readonly changes: readonly Change[]; readonly unfinished: UnfinishedEntry }
  | null;

/**
 * A command that does not fit in one slice. A dry run first decides whether it fails. After that it
 * needs no undo log, and each slice writes its changes to rows, at a revision that no reader sees
 * yet. docs/internals/storage.md has the whole argument.
 */
export class LongCommand {
  readonly command: Command;
  readonly #parts: Store;
  readonly #run: Run;
  readonly #slices: Sliced<CommandResult>;
  /** The idempotency record keeps a response up to this size, so every member needs all of it. */
  readonly #keptBytesMax: number;
  #earlier = NO_DIGEST;

  /**
   * @param isAwaited a client of this instance waits for the response
   * @param saved the progress of an earlier instance
   */
  constructor(parts: Store, command: Command, isAwaited: boolean, saved: UnfinishedEntry | null) {
    this.command = command;
    this.#parts = parts;
    const bytesMax = Math.max(loneMemory.idempotencyBytesMax, command.idempotency?.bytesMax ?? 0);
    this.#keptBytesMax = IdempotencyRecord.resultBytesMax({ bytesMax });
    const room = isAwaited ? undefined : new ResponseRoom(this.#keptBytesMax);
    this.#run = new Run(parts, Number(command.timeMs), room);
    if (saved !== null) {
      this.#earlier = saved.changes;
      resume(this.#run, saved.progress);
    }
    this.#slices = this.#execute();
  }

  /** @returns null if the slice has only read */
  slice(): Slice {
    const step = this.#slices.next();
    if (step.done) return { outcome: step.value };
    const { undoLog, mvcc } = this.#parts;
    if (undoLog.length === 0) return null;
    undoLog.commit();
    const changes = mvcc.takeChanges();
    this.#earlier = digestOf(changes, this.#earlier);
    const progress = encodeProgress(this.#run, this.#keptBytesMax);
    return { changes, unfinished: { changes: this.#earlier, progress } };
  }

  *#execute(): Sliced<CommandResult> {
    const [parts, run, { command }] = [this.#parts, this.#run, this];
    try {
      if (!run.isResumed) run.decisions = yield* this.#dryRun();
    } catch (error) {
      return rolledBack(parts, error);
    }
    // An error from here on is a defect, and stops the member.
    const response = yield* evaluateSliced(parts, command.request, run);
    return { ...committed(parts, response, command, run), earlier: this.#earlier };
  }

  /** Runs the command without its ranges and most of its deletions. @throws the command's error */
  *#dryRun(): Sliced<boolean[]> {
    const parts = this.#parts;
    const run = new Run(parts, this.#run.timeMs);
    run.room.exceed();
    run.sample = (range) => sampleOf(parts, range);
    yield* evaluateSliced(parts, this.command.request, run);
    parts.seal.checkChanges(parts.mvcc.changes);
    parts.rollback();
    return run.decisions;
  }
}

/**
 * Whether every instance flushes a command with so many changes before a client learns of it. A
 * smaller one may be long only where the caches are cold.
 */
export function forcesFlush(changeCount: number): boolean {
  return changeCount * OBJECTS_PER_CHANGE > 3 * limits.sliceObjects;
}

/** A deletion can make its command fail only under a seal: no later write may name its keys. */
function sampleOf({ seal, mvcc }: Store, range: KeyRange): Uint8Array[] {
  return seal.record.prefixes.flatMap((prefix) => {
    const [first] = mvcc.kv.keys(intersection(range, prefixRange(prefix)), 1);
    return first ? [first] : [];
  });
}

/** Leaves out a response that the idempotency record would not keep. */
function encodeProgress(run: Run, keptBytesMax: number): Uint8Array {
  const { decisions, responses, room } = run;
  const deletion = run.deletion ?? create(DeleteRangeResponseSchema);
  const writer = new BinaryWriter().bytes(Uint8Array.from(decisions, Number));
  writer.varint(responses.length);
  if (room.isExceeded || room.bytes > keptBytesMax) return writer.finish();
  const bytes = responses.reduce((sum, op) => sum + marshalledSize(op), marshalledSize(deletion));
  if (bytes > keptBytesMax) return writer.finish();
  writer.varint(room.bytes).bytes(encodeBinary(DeleteRangeResponseSchema, deletion));
  for (const response of responses) writer.bytes(encodeBinary(ResponseOpSchema, response));
  return writer.finish();
}

function resume(run: Run, progress: Uint8Array): void {
  const reader = new BinaryReader(progress);
  run.isResumed = true;
  run.decisions = Array.from(reader.bytes(), Boolean);
  const length = reader.varint();
  if (reader.done) {
    run.room.exceed();
    run.responses = Array.from({ length }, () => create(ResponseOpSchema));
    return;
  }
  run.room.add(reader.varint());
  run.deletion = fromBinary(DeleteRangeResponseSchema, reader.bytes());
  run.responses = Array.from({ length }, () => fromBinary(ResponseOpSchema, reader.bytes()));
}
