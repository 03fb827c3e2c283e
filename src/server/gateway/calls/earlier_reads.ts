import type { CallContext, CallReply } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeError } from '../../../shared/api/errors/error_body.ts';
import { type Provenance, reachesFloor } from '../../../shared/api/freshness.ts';
import { decodeJson, encodeJson } from '../../../shared/api/json/json.ts';
import { methodOf } from '../../../shared/api/methods.ts';
import { clearSerializable } from '../../../shared/api/serializable.ts';
import { must } from '../../../shared/lib/assert.ts';

/**
 * A member of an earlier release ignores a freshness. The gateway keeps the promise for it: it
 * makes the read linearizable, checks the floor, and states the provenance.
 */

/** The body of a serializable read with a freshness, as any member may get it. @throws EtcdError */
export function linearizableBody(path: string, body: string): string {
  const { input } = must(methodOf(path), 'the path is that of a method');
  const request = decodeJson(input, body);
  return clearSerializable(request) ? encodeJson(input, request) : body;
}

/** Completes the reply to such a read. A transaction may have written, so its reply stays. */
export function withProvenance(path: string, context: CallContext, reply: CallReply): CallReply {
  const isComplete = reply.provenance || reply.status !== 200 || reply.content;
  if (isComplete || path === '/v3/kv/txn') return reply;
  const provenance = linearizableAt(JSON.parse(reply.body).header);
  if (!reachesFloor(context.freshness ?? {}, provenance)) {
    return { ...reply, ...encodeError(EtcdError.of('floorNotReached')) };
  }
  // Only the member knows when a token ends.
  const credential = context.token !== null && { credentialMs: 0 };
  return { ...reply, provenance: { ...provenance, ...credential } };
}

/** The header of a response, in the form of its JSON. */
export interface HeaderJson {
  readonly cluster_id: string;
  readonly revision: string;
}

/** The provenance of a linearizable read with this header. */
export function linearizableAt({ cluster_id: clusterId, revision }: HeaderJson): Provenance {
  return { clusterId, revision: Number(revision), ageMs: 0, readLeaseMs: 0, source: 'member' };
}
