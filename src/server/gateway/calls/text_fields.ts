import type { CallReply } from '../../../shared/api/call.ts';
import { decodeJson, decodeJsonNext, encodeJson } from '../../../shared/api/json/json.ts';
import type { Method } from '../../../shared/api/methods.ts';
import { type BodyTraits, traitsOf } from '../members/body_traits.ts';
import type { Cluster } from '../members/cluster_members.ts';

/**
 * Members of feature level 0 ignore `key_utf8`, `value_utf8` and `prefix`: a put would store an
 * empty value. Until all members know these fields, the gateway replaces them by those of etcd.
 */

/**
 * Returns the body in a form that every member understands. A stream's body may hold several
 * messages. @throws EtcdError for an invalid body
 */
export function knownBody(
  cluster: Cluster,
  { input, kind }: Method,
  body: string,
  traits?: BodyTraits,
): string {
  if (cluster.supports('textFields') || !(traits ?? traitsOf(body)).hasText) return body;
  if (kind === 'unary') return encodeJson(input, decodeJson(input, body));
  let known = '';
  for (let end = 0; ; ) {
    const next = decodeJsonNext(input, body, end);
    if (next === null) return known;
    known += encodeJson(input, next.message);
    end = next.end;
  }
}

/** Adds the text that the client requested to the response of a member that did not. */
export function withText(
  cluster: Cluster,
  { output }: Method,
  { status, body }: CallReply,
): string {
  if (cluster.supports('textFields') || status !== 200 || traitsOf(body).hasText) return body;
  return encodeJson(output, decodeJson(output, body), true);
}
