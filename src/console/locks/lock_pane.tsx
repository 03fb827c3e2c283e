import { ArrowLeft, FolderTree, X } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { concatBytes, mapKey, utf8 } from '../../shared/lib/bytes.ts';
import { isEditing } from '../connection.ts';
import { linkTo } from '../route.ts';
import { ChangeTime } from '../ui/change_time.tsx';
import { Fact } from '../ui/fact.tsx';
import { Bytes, number } from '../ui/text.tsx';
import { useReading } from '../ui/use_data.ts';
import { ValueView } from '../ui/value_view.tsx';
import { Holder } from './holder.tsx';
import type { Place } from './lease_book.ts';
import { LeaseTimeLeft } from './lease_time_left.tsx';
import type { LockTable } from './lock_table.ts';
import { RevokeLease } from './revoke_lease.tsx';

/** The time of each waiter costs a request every few seconds, and a queue may have hundreds. */
const FOLLOWED_MAX = 50;

interface Props {
  readonly table: LockTable;
  readonly name: Uint8Array;
  readonly nowMs: number;
}

/** One lock or election: who holds it, and who waits for it. */
export function LockPane({ table, name, nowMs }: Props) {
  const [revoked, setRevoked] = useState<bigint | null>(null);
  useReading(
    (etcd, signal) => void table.readLock(etcd, signal, name),
    [mapKey(name), table.state.value],
  );
  const [holder, ...waiting] = table.book.lock(name)?.queue ?? [];
  return (
    <section class="key-pane" aria-label="Lock">
      <header>
        <a class="back" href={linkTo('locks')} title="Back to the locks">
          <ArrowLeft size={18} aria-label="Back to the locks" />
        </a>
        <h1>
          <Bytes bytes={name} />
        </h1>
        <div class="tools">
          <a class="button" href={linkTo('keys', { prefix: concatBytes([name, utf8('/')]) })}>
            <FolderTree size={14} aria-hidden /> Keys
          </a>
          {holder && isEditing.value && (
            <button type="button" class="danger" onClick={() => setRevoked(holder.lease)}>
              Revoke
            </button>
          )}
        </div>
      </header>
      {table.state.value === 'read' && holder === undefined && (
        <p class="muted">Nobody holds it.</p>
      )}
      {holder && <Hold place={holder} table={table} nowMs={nowMs} />}
      {holder && (
        <Queue places={waiting} table={table} nowMs={nowMs} revoke={(lease) => setRevoked(lease)} />
      )}
      {revoked !== null && (
        <RevokeLease table={table} lease={revoked} close={() => setRevoked(null)} />
      )}
    </section>
  );
}

interface PlaceProps {
  readonly place: Place;
  readonly table: LockTable;
  readonly nowMs: number;
}

function Hold({ place, table, nowMs }: PlaceProps) {
  const { key, token, lease, value } = place;
  return (
    <>
      <dl class="facts">
        <Fact name="Held by the lease">
          <a href={linkTo('locks', { lease: lease.toString(16) })}>{lease.toString(16)}</a>
        </Fact>
        <Fact
          name="Fencing token"
          title="The revision at which the holder joined the queue. It rises with each holder."
        >
          {number(token)}
        </Fact>
        <Fact name="Joined the queue">
          revision {number(token)}
          <ChangeTime of={key} revision={token}>
            ,{' '}
          </ChangeTime>
        </Fact>
        <Fact name="Time left">
          <LeaseTimeLeft table={table} id={lease} nowMs={nowMs} />
        </Fact>
      </dl>
      {value.length > 0 && <ValueView bytes={value} />}
    </>
  );
}

interface QueueProps {
  readonly places: readonly Place[];
  readonly table: LockTable;
  readonly nowMs: number;
  readonly revoke: (lease: bigint) => void;
}

function Queue({ places, table, nowMs, revoke }: QueueProps) {
  if (places.length === 0) return <p class="muted">Nobody waits for it.</p>;
  return (
    <table class="queue">
      <caption>Waiting, the next one first</caption>
      <thead>
        <tr>
          <th>Who</th>
          <th class="number">Since revision</th>
          <th class="number">Time left</th>
          {isEditing.value && <th aria-label="Revoke" />}
        </tr>
      </thead>
      <tbody>
        {places.map((place, index) => (
          <tr key={place.lease.toString()}>
            <td>
              <Holder place={place} />
            </td>
            <td class="number">{number(place.token)}</td>
            <td class="number">
              <LeaseTimeLeft
                table={table}
                id={place.lease}
                nowMs={nowMs}
                isFollowed={index < FOLLOWED_MAX}
              />
            </td>
            {isEditing.value && (
              <td class="number">
                <button type="button" class="quiet" onClick={() => revoke(place.lease)}>
                  <X size={14} aria-label={`Revoke lease ${place.lease.toString(16)}`} />
                </button>
              </td>
            )}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
