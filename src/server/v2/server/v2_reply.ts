import { hasClass } from '../../../shared/api/errors/classify.ts';
import { Code, type EtcdError } from '../../../shared/api/errors/error.ts';
import { httpStatusOf } from '../../../shared/api/errors/error_body.ts';
import { jsonString } from '../../../shared/api/json/text.ts';
import { V2AuthError } from '../../../shared/api/v2/v2_auth_error.ts';
import {
  encodeV2Error,
  insufficientCredentials,
  V2Error,
} from '../../../shared/api/v2/v2_error.ts';
import type { MemberId } from '../../raft/message.ts';

/** A v2 response without the member's hints for the gateway. */
export interface V2Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/** The response of Go's http.Error. */
export function v2Text(status: number, text: string, headers = {}): V2Answer {
  const type = { 'Content-Type': 'text/plain; charset=utf-8', 'X-Content-Type-Options': 'nosniff' };
  return { status, headers: { ...headers, ...type }, body: `${text}\n` };
}

export function v2Json(status: number, headers: Record<string, string>, body: string): V2Answer {
  return { status, headers: { ...headers, 'Content-Type': 'application/json' }, body };
}

/** The id as etcd prints it: hexadecimal, without leading zeros. */
export function v2Id(id: MemberId): string {
  return id.replace(/^0+(?=.)/, '');
}

export function clusterHeader(clusterId: string): Record<string, string> {
  return { 'X-Etcd-Cluster-Id': v2Id(clusterId) };
}

/** The error response to a request for keys. Errors of v3 get the code of etcd's Raft errors. */
export function keysError(error: EtcdError, clusterId: string): V2Answer {
  const shown = error instanceof V2Error ? error : new V2Error(300, error.message, 0);
  const headers = { ...clusterHeader(clusterId), 'X-Etcd-Index': String(shown.index) };
  return v2Json(shown.status, headers, encodeV2Error(shown));
}

/** etcd's v2 API has no errors for the limits of a cluster, but clients know the status. */
export function refused(error: EtcdError, clusterId: string): V2Answer {
  return { ...keysError(error, clusterId), status: httpStatusOf(error.code) };
}

/** The error response to any other request. */
export function adminError(error: EtcdError, headers: Record<string, string>): V2Answer {
  if (error instanceof V2AuthError) return message(error.status, error.message, headers);
  if (error instanceof V2Error && error.errorCode === 110) return denied(error);
  // A change of members also needs the permission of v3.
  const isAnonymous = hasClass(error.message, 'noToken');
  if (isAnonymous || error.code === Code.permissionDenied) return denied();
  return message(500, error.message, headers);
}

/** An error response in etcd's format. */
export function message(status: number, text: string, headers: Record<string, string>): V2Answer {
  return v2Json(status, headers, `{"message":${jsonString(text)}}`);
}

/** Without the cluster id, because etcd checks credentials before it sets that header. */
function denied({ reason } = insufficientCredentials()): V2Answer {
  return message(401, reason, {});
}
