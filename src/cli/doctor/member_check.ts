import { setTimeout as sleep } from 'node:timers/promises';
import type { messages } from '../../client/index.ts';
import { nameInUrl } from '../../shared/api/placement/peer_url.ts';
import { messageOf } from '../../shared/lib/error.ts';
import type { Task } from '../task.ts';
import type { Report } from './report.ts';

/** Between the two attempts, so that one reset of an object does not fail both. */
const PAUSE_MS = 1_000;
const WAY_OUT = 'if that lasts, replace the member as in docs/operation/maintenance.md';

/**
 * Asks each member of a Worker by its name, because the gateway hides a failed member for as long
 * as the others have a quorum. A member that does not answer twice in a row is a failure.
 * @param reached the members that have answered at the endpoints
 */
export async function checkEachMember(
  task: Task,
  report: Report,
  reached: readonly messages.StatusResponse[],
): Promise<void> {
  const members = await (await task.etcd()).cluster.memberList();
  const others = members
    .filter(({ ID }) => !reached.some(({ header }) => header?.memberId === ID))
    .map((member) => ({ ...member, object: nameInUrl(member.peerURLs[0] ?? '') }));
  // The URL that another server advertises may be valid only inside its own network.
  const elsewhere = others.filter(({ object }) => object === '');
  if (elsewhere.length > 0 && task.target.endpoints.length < members.length) {
    const names = elsewhere.map(({ name, ID }) => name || ID.toString(16)).join(', ');
    report.line('note', `to check ${names} too, name all members by --endpoints`);
  }
  const objects = others.filter(({ object }) => object !== '');
  if (objects.length === 0) return;
  const token = await task.target.token();
  const problems = await Promise.all(
    objects.map(async ({ object }) => {
      const ask = () => problemOf(task, object, token);
      return (await ask()) && sleep(PAUSE_MS).then(ask);
    }),
  );
  for (const [at, { object, isLearner }] of objects.entries()) {
    if (!problems[at]) continue;
    const text = `${object} does not respond (${problems[at]})`;
    // A learner has no vote, and does not serve while it receives the data.
    if (isLearner) report.line('note', `the learner ${text}`);
    else report.line('FAIL', `the member ${text}: ${WAY_OUT}`);
  }
  if (elsewhere.length === 0 && !problems.some(Boolean)) {
    report.line('ok', `all ${members.length} members respond`);
  }
}

/** Null if the member answers. The request starts a member that sleeps. */
async function problemOf(
  { target, timeoutMs }: Task,
  member: string,
  token: string | null,
): Promise<string | null> {
  const headers = { 'x-etcd-endpoint': member, ...(token !== null && { authorization: token }) };
  const signal = timeoutMs > 0 ? AbortSignal.timeout(timeoutMs) : null;
  const init = { method: 'POST', body: '{}', headers, signal };
  try {
    const response = await target.fetch(`${target.urls[0]}/v3/maintenance/status`, init);
    const body: { message?: string } | null = await response
      .text()
      .then(JSON.parse)
      .catch(() => null);
    return response.status < 500 ? null : body?.message || `status ${response.status}`;
  } catch (error) {
    return signal?.aborted ? 'no reply within --command-timeout' : messageOf(error);
  }
}
