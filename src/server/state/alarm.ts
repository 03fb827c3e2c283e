import { create } from '@bufbuild/protobuf';
import { ERRORS, EtcdError } from '../../shared/api/errors/error.ts';
import {
  AlarmRequest_AlarmAction as Action,
  type AlarmMember,
  AlarmMemberSchema,
  type AlarmRequest,
  type AlarmResponse,
  AlarmResponseSchema,
  AlarmType,
} from '../../shared/api/gen/rpc_pb.ts';
import { ALL_KEYS } from './mvcc/key_range.ts';
import { BufferedTable } from './store/buffered_table.ts';
import type { RowCodec } from './store/row_codec.ts';
import type { TableStore } from './store/table_store.ts';
import type { UndoLog } from './store/undo_log.ts';
import { isNoAlarm } from './validate.ts';

const ALARM_CODEC: RowCodec<AlarmMember> = {
  // The key holds everything.
  write: () => {},
  decode: alarmOfKey,
  sizeOf: () => 64,
};

/** The active alarms, each raised for one member (0: an operator named none). */
export class Alarms {
  readonly table: BufferedTable<AlarmMember>;
  readonly #undoLog: UndoLog;
  /** Read at every put; null when the table has changed. */
  #active: readonly AlarmMember[] | null = null;

  constructor(store: TableStore, undoLog: UndoLog) {
    this.table = new BufferedTable(store, 'alarm', ALARM_CODEC, undoLog);
    this.#undoLog = undoLog;
  }

  /** Sorted by member, then by kind. */
  get active(): readonly AlarmMember[] {
    this.#active ??= [...this.table.scan(ALL_KEYS)];
    return this.#active;
  }

  isRaised(alarm: AlarmType): boolean {
    return this.active.some((member) => member.alarm === alarm);
  }

  /** @returns whether that changed anything */
  set(alarm: AlarmMember, raised: boolean): boolean {
    const key = keyOfAlarm(alarm);
    const before = this.table.get(key);
    if ((before !== null) === raised) return false;
    this.#undoLog.record(() => {
      this.#active = null;
    });
    this.table.set(key, raised ? alarm : null, before);
    this.#active = null;
    return true;
  }
}

/** In a corrupt cluster, clients cannot change anything. */
export function refuseWhenCorrupt(alarms: Alarms): void {
  if (alarms.isRaised(AlarmType.CORRUPT)) throw EtcdError.of('corrupt');
}

/** The error of a command that NOSPACE has refused. Its proposer may make room and try again. */
export const NO_SPACE = EtcdError.constant(...ERRORS.noSpace);

/** Rejects commands that need space. */
export function refuseWhenFull(alarms: Alarms): void {
  if (alarms.isRaised(AlarmType.NOSPACE)) throw NO_SPACE;
}

/**
 * Raising an alarm twice is harmless. The response to a disarm names only alarms that were active.
 */
export function evaluateAlarm(alarms: Alarms, request: AlarmRequest): AlarmResponse {
  const { action, memberID, alarm } = request;
  if (action === Action.GET) {
    const wanted = alarms.active.filter((one) => isNoAlarm(request) || one.alarm === alarm);
    return create(AlarmResponseSchema, { alarms: [...wanted] });
  }
  const echo: AlarmMember[] = [];
  const member = create(AlarmMemberSchema, { memberID, alarm });
  if (!isNoAlarm(request)) {
    if (action === Action.ACTIVATE) {
      alarms.set(member, true);
      echo.push(member);
    } else if (action === Action.DEACTIVATE && alarms.set(member, false)) echo.push(member);
  }
  return create(AlarmResponseSchema, { alarms: echo });
}

export function keyOfAlarm({ memberID, alarm }: AlarmMember): Uint8Array {
  const key = new Uint8Array(9);
  new DataView(key.buffer).setBigUint64(0, memberID);
  key[8] = alarm;
  return key;
}

export function alarmOfKey(key: Uint8Array): AlarmMember {
  const memberID = new DataView(key.buffer, key.byteOffset).getBigUint64(0);
  const alarm = key[8] === AlarmType.CORRUPT ? AlarmType.CORRUPT : AlarmType.NOSPACE;
  return create(AlarmMemberSchema, { memberID, alarm });
}
