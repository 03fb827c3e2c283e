import { create } from '@bufbuild/protobuf';
import {
  type DeleteRangeRequest,
  DeleteRangeResponseSchema,
  KV,
  type PutRequest,
  PutResponseSchema,
} from '../../../src/shared/api/gen/rpc_pb.ts';
import { toHex } from '../../../src/shared/lib/bytes.ts';
import { CallError, clusterUrl, type Door, headersOf, type Target } from './door.ts';

/** Sends every second put or deletion that /v3/keys can express there, and the rest to a door. */
export function withKeyUrls(door: Door, target: Target): Door {
  let count = 0;
  return {
    close: () => door.close(),
    async call(method, request, timeoutMs) {
      const { key, value, lease, prevKv, rangeEnd } = request as Partial<
        Omit<PutRequest, '$typeName'> & Omit<DeleteRangeRequest, '$typeName'>
      >;
      const isPut = method === KV.method.put;
      const isPlain = !lease && !prevKv && !rangeEnd?.length;
      const fits = (isPut || method === KV.method.deleteRange) && isPlain;
      if (!key || !fits || count++ % 2 === 0) return door.call(method, request, timeoutMs);
      const url = `${clusterUrl(target)}/v3/keys/${toHex(key).replace(/../g, '%$&')}`;
      const signal = AbortSignal.timeout(timeoutMs);
      const init = { method: isPut ? 'PUT' : 'DELETE', headers: headersOf(target), signal };
      const [{ headers, ok }, text] = await fetch(url, { ...init, body: value ?? null })
        .then(async (response) => [response, await response.text()] as const)
        .catch((error) => Promise.reject(CallError.lost(error)));
      const revision = headers.get('x-etcd-revision');
      if (revision === null) {
        const { code, message } = JSON.parse(text) as { code: number; message: string };
        throw new CallError(code, message, headers.has('x-edgetcd-retry') || undefined);
      }
      const header = { revision: BigInt(revision) };
      if (isPut) return create(PutResponseSchema, { header });
      return create(DeleteRangeResponseSchema, { header, deleted: ok ? 1n : 0n });
    },
  };
}
