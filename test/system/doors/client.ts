import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import {
  Etcd,
  EtcdError,
  EtcdLeaseInvalidError,
  type EtcdOptions,
  EtcdWatchCompactedError,
  type KeyValue,
} from '../../../src/client/index.ts';
import { decodeBinary, encodeBinary } from '../../../src/client/transport/binary.ts';
import type { UnaryPath } from '../../../src/client/transport/channel.ts';
import {
  type Fields,
  requestSchema,
  responseSchema,
} from '../../../src/client/transport/schema.ts';
import { Event_EventType } from '../../../src/shared/api/gen/kv_pb.ts';
import {
  Lease,
  type LeaseKeepAliveRequest,
  WatchResponseSchema,
} from '../../../src/shared/api/gen/rpc_pb.ts';
import { CallError, type Door, pathOf, type Target, type WatchTransport } from './door.ts';

type Transport = EtcdOptions['transport'];

/** The project's client, with its retries. Its `outcome` says whether a write may be done. */
export function clientDoor(target: Target, transport: Transport): Door {
  const etcd = connect(target, transport, false);
  const call: Door['call'] = async (method, request, timeoutMs) => {
    if (method === Lease.method.leaseKeepAlive) {
      const { ID } = request as LeaseKeepAliveRequest;
      return create(Lease.method.leaseKeepAlive.output, { ID, TTL: await renew(etcd, ID) });
    }
    const path = pathOf(method) as UnaryPath;
    const fields = decodeBinary(requestSchema(path), toBinary(method.input, request));
    const response: unknown = await etcd.call(path, fields, { timeoutMs });
    return fromBinary(method.output, encodeBinary(responseSchema(path), response as Fields));
  };
  return { call: (...args) => call(...args).catch(asCallError), close: () => etcd.close() };
}

/** Throws an error of the client again as one of a door. */
export function asCallError(error: unknown): never {
  if (!(error instanceof EtcdError)) throw error;
  throw new CallError(error.code, error.message, error.outcome === 'none');
}

/** @returns 0 if the lease has ended, like the server */
async function renew(etcd: Etcd, id: bigint): Promise<bigint> {
  try {
    return BigInt(await etcd.leaseById(id).keepaliveOnce());
  } catch (error) {
    if (error instanceof EtcdLeaseInvalidError) return 0n;
    throw error;
  }
}

/** The client's watch resumes by itself, so only a compaction or the signal ends it. */
export const watchByClient: WatchTransport = async function* (target, options) {
  const { key, rangeEnd, startRevision, prevKv } = options.request;
  const etcd = connect(target, options.requireLeader ? 'fetch' : undefined, options.requireLeader);
  const builder = etcd.watch().startRevision(Number(startRevision)).signal(options.signal);
  if (rangeEnd.length === 0) builder.key(key);
  else builder.inRange({ start: key, end: rangeEnd });
  if (prevKv) builder.withPreviousKV();
  try {
    const watcher = await builder.create();
    yield create(WatchResponseSchema, { created: true });
    for await (const batch of watcher.batches()) {
      const events = batch.events.map(({ type, kv, previous }) => ({
        type: type === 'put' ? Event_EventType.PUT : Event_EventType.DELETE,
        kv: kvOf(kv),
        ...(previous !== null && { prevKv: kvOf(previous) }),
      }));
      yield create(WatchResponseSchema, { header: { revision: BigInt(batch.revision) }, events });
    }
  } catch (error) {
    if (!(error instanceof EtcdWatchCompactedError)) throw error;
    const compactRevision = BigInt(error.compactRevision);
    yield create(WatchResponseSchema, { canceled: true, compactRevision });
  } finally {
    etcd.close();
  }
};

export function connect(
  { url, cluster, token }: Target,
  transport: Transport,
  requireLeader: boolean,
) {
  return new Etcd({
    endpoints: url,
    ...(transport && { transport }),
    requireLeader,
    ...(cluster !== null && { cluster }),
    ...(token !== null && { auth: { token } }),
  });
}

export function kvOf({
  keyBytes,
  valueBytes,
  createRevision,
  modRevision,
  version,
  lease,
}: KeyValue) {
  return {
    key: keyBytes,
    value: valueBytes,
    createRevision: BigInt(createRevision),
    modRevision: BigInt(modRevision),
    version: BigInt(version),
    lease,
  };
}
