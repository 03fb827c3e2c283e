import { isError } from '../../shared/api/errors/classify.ts';
import { ERRORS } from '../../shared/api/errors/error.ts';
import { MEMBER_STATE_HEADER, memberStateIn } from '../../shared/api/member_state.ts';
import { messageOf } from '../common/start_error.ts';
import type { Dial } from '../front/endpoints.ts';
import { requestMember } from './member_request.ts';

/** The state of a member, as seen from outside. */
export type Probe =
  | {
      readonly state: 'ready';
      /** Null: the member is healthy, but gives details only to authenticated clients. */
      readonly memberId: string | null;
      readonly leaderId: string | null;
      /** Authentication is disabled: the member serves no client, and no client can log in. */
      readonly closed?: true;
      /** The member does not vote yet. */
      readonly learner?: true;
    }
  /** The member runs, but will not serve without an operator. */
  | { readonly state: 'refused'; readonly reason: string; readonly isRemoved: boolean }
  /** With `isStarting` the member itself has said that it will serve without help. */
  | { readonly state: 'waiting'; readonly reason: string; readonly isStarting?: true };

/** Requests /health and /v3/maintenance/status once. Never throws. */
export async function probeMember(url: string, timeoutMs: number, dial?: Dial): Promise<Probe> {
  try {
    const health = await requestMember(`${url}/health`, timeoutMs, { dial });
    const state = memberStateIn(health.headers[MEMBER_STATE_HEADER]);
    if (state === null) return await probeStatus(url, health.status === 200, timeoutMs, dial);
    const reason = reasonOf(health.body) ?? state;
    if (state === 'starting') return { state: 'waiting', reason, isStarting: true };
    return { state: 'refused', reason, isRemoved: state === 'removed' };
  } catch (error) {
    return { state: 'waiting', reason: connectionReason(error) };
  }
}

async function probeStatus(
  url: string,
  healthy: boolean,
  timeoutMs: number,
  dial?: Dial,
): Promise<Probe> {
  const path = '/v3/maintenance/status';
  const { status, body } = await requestMember(url + path, timeoutMs, { body: '{}', dial });
  // Authentication is enabled, or the member is closed until it is. /health responds in both cases.
  if (healthy && status !== 200) {
    const isClosed = isError(parse(body), ERRORS.closed);
    return { state: 'ready', memberId: null, leaderId: null, ...(isClosed && { closed: true }) };
  }
  if (status !== 200) return { state: 'waiting', reason: reasonOf(body) ?? `status ${status}` };
  const memberId = stringField(field(parse(body), 'header'), 'member_id');
  const leaderId = stringField(parse(body), 'leader');
  if (memberId === null || leaderId === null || leaderId === '0') {
    return { state: 'waiting', reason: 'no leader' };
  }
  const learner = field(parse(body), 'isLearner') === true;
  return { state: 'ready', memberId, leaderId, ...(learner ? { learner } : {}) };
}

function reasonOf(text: string): string | null {
  return stringField(parse(text), 'reason');
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

function field(value: unknown, name: string): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  return (value as Record<string, unknown>)[name];
}

function stringField(value: unknown, name: string): string | null {
  const found = field(value, name);
  return typeof found === 'string' && found !== '' ? found : null;
}

function connectionReason(error: unknown): string {
  return error instanceof Error && error.name === 'AbortError' ? 'no response' : messageOf(error);
}
