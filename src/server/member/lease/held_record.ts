import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import type { SocketPings } from '../environment.ts';

/** The socket of a lease that is about to end. */
export const NO_SOCKET = 0;

/** A lease that a client's WebSocket holds. Times are those of the wall clock. */
export interface Hold {
  readonly id: bigint;
  socketId: number;
  readonly grantedMs: number;
  /** How long the socket may send no ping. */
  readonly silenceMs: number;
  /** When the client's token ends; without a socket, when the lease does. */
  untilMs: number;
  renewalMs: number;
}

/** The row from which the next instance continues. */
export interface HeldRecord {
  /** When the sleeping cluster must wake, whatever its sockets do; 0: it is awake. */
  readonly wakeAtMs: number;
  readonly holds: readonly Hold[];
}

export function encodeHeldRecord({ wakeAtMs, holds }: HeldRecord): Uint8Array {
  const writer = new BinaryWriter(64).varint(Math.ceil(wakeAtMs));
  for (const { id, socketId, grantedMs, silenceMs, untilMs, renewalMs } of holds) {
    writer.int64(id).varint(socketId).varint(grantedMs).varint(silenceMs);
    writer.varint(untilMs).varint(renewalMs);
  }
  return writer.finish();
}

export function decodeHeldRecord(bytes: Uint8Array | null): HeldRecord {
  if (bytes === null) return { wakeAtMs: 0, holds: [] };
  const reader = new BinaryReader(bytes);
  const wakeAtMs = reader.varint();
  const holds: Hold[] = [];
  while (!reader.done) {
    holds.push({
      id: reader.int64(),
      socketId: reader.varint(),
      grantedMs: reader.varint(),
      silenceMs: reader.varint(),
      untilMs: reader.varint(),
      renewalMs: reader.varint(),
    });
  }
  return { wakeAtMs, holds };
}

/** When the socket will have been silent for too long; null if it is gone. */
export function silentAtMs(hold: Hold, sockets: SocketPings): number | null {
  const pingedMs = sockets.pingedMs(hold.socketId);
  return pingedMs === null ? null : Math.max(pingedMs, hold.grantedMs) + hold.silenceMs;
}

/**
 * The next alarm of a sleeping cluster. While that is in the future, an alarm that has rung needs
 * no member: the pings have moved it.
 */
export function nextAlarmMs({ wakeAtMs, holds }: HeldRecord, sockets: SocketPings): number {
  const open = holds.filter(({ socketId }) => socketId !== NO_SOCKET);
  return open.reduce((atMs, hold) => Math.min(atMs, silentAtMs(hold, sockets) ?? 0), wakeAtMs);
}
