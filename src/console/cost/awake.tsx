import { Moon, Zap } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import { type Cost, describeReason } from '../../browse/cost.ts';
import { linkTo } from '../route.ts';
import { ago, counted } from '../ui/text.tsx';
import { causesOf } from './causes.ts';

/** What lets the cluster sleep, by the label `reason` of the metrics. */
const WAYS_OUT: Readonly<Record<string, ComponentChildren>> = {
  stream:
    'Watch by a WebSocket: the member sleeps meanwhile. The client of edgetcd needs the option ' +
    'webSocket for that in Node 20, which has no WebSocket, and beside the option fetch.',
  write: 'Write several keys in one transaction, and only values that have changed.',
  read: 'Watch keys instead of reading them again and again. This page may have read them, too.',
  login: 'Keep a token, and use it for further requests.',
  keepalive: 'Leases with a longer TTL are renewed less often.',
  member_behind: (
    <>
      The others wait for it. Look at the <a href={linkTo('members')}>members</a>.
    </>
  ),
  never_sleeps: 'Remove this setting, and the idle cluster sleeps after five seconds.',
};

/** What keeps the cluster awake now, and what to do about it. */
export function Awake({ cost }: { readonly cost: Cost }) {
  const { members } = cost;
  const awake = members.filter(({ isAwake }) => isAwake === true);
  const silent = members.filter(({ isAwake }) => isAwake === null);
  // Another release does not say it.
  if (silent.length === members.length) return null;
  if (awake.length === 0) return <Asleep cost={cost} />;
  const causes = causesOf(awake);
  return (
    <section class="card awake">
      <Zap size={20} aria-hidden />
      <div>
        <h2>
          {members.length === 1
            ? 'The member is awake now'
            : `${awake.length} of ${members.length} members are awake now`}
        </h2>
        {causes.length === 0 && (
          <p class="muted">Nobody uses the cluster: it falls asleep within seconds.</p>
        )}
        <ul>
          {causes.map(({ reason, count, members }) => (
            <li key={reason}>
              <strong>{describeReason({ reason, count })}</strong>{' '}
              <span class="badge">{members.join(', ')}</span>
              <p class="muted">{WAYS_OUT[reason]}</p>
            </li>
          ))}
        </ul>
        <Open cost={cost} />
      </div>
    </section>
  );
}

/** What clients keep open. It may let the cluster sleep, but explains who uses it. */
function Open({ cost: { watches, leases } }: { readonly cost: Cost }) {
  if (watches === null || leases === null) return null;
  return (
    <p class="muted">
      Open now: {counted(watches, 'watch', 'watches')} at the member that responded, and{' '}
      {counted(leases, 'lease')}.
    </p>
  );
}

function Asleep({ cost: { members } }: { readonly cost: Cost }) {
  const wakes = members.flatMap(({ wakesAtMs }) => wakesAtMs ?? []);
  return (
    <section class="card awake">
      <Moon size={20} aria-hidden />
      <div>
        <h2>The cluster sleeps</h2>
        <p class="muted">
          It costs only its storage now. The next request wakes it
          {wakes.length > 0 && `, or a task such as the end of a lease, ${ago(Math.min(...wakes))}`}
          .
        </p>
      </div>
    </section>
  );
}
