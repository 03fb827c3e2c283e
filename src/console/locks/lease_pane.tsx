import { ArrowLeft } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { isEditing } from '../connection.ts';
import { linkTo } from '../route.ts';
import { Fact } from '../ui/fact.tsx';
import { duration } from '../ui/lease_time.ts';
import { Bytes, counted } from '../ui/text.tsx';
import { useReading } from '../ui/use_data.ts';
import { LeaseTimeLeft } from './lease_time_left.tsx';
import type { LockTable } from './lock_table.ts';
import { RevokeLease } from './revoke_lease.tsx';

const KEYS_SHOWN = 500;

interface Props {
  readonly table: LockTable;
  readonly id: bigint;
  readonly nowMs: number;
}

/** One lease and its keys. */
export function LeasePane({ table, id, nowMs }: Props) {
  const [isAsking, setAsking] = useState(false);
  useReading((etcd, signal) => void table.readLease(etcd, signal, id), [id, table.state.value]);
  const lease = table.book.lease(id);
  const keys = [...(lease?.keys.values() ?? [])];
  return (
    <section class="key-pane" aria-label="Lease">
      <header>
        <a class="back" href={linkTo('locks', { view: 'leases' })} title="Back to the leases">
          <ArrowLeft size={18} aria-label="Back to the leases" />
        </a>
        <h1>{id.toString(16)}</h1>
        {lease && isEditing.value && (
          <button type="button" class="danger" onClick={() => setAsking(true)}>
            Revoke
          </button>
        )}
      </header>
      {table.state.value === 'read' && lease === null && <p class="muted">This lease has ended.</p>}
      {lease?.time && (
        <dl class="facts">
          <Fact name="Time left">
            <LeaseTimeLeft table={table} id={id} nowMs={nowMs} />
          </Fact>
          <Fact name="Granted for">{duration(lease.time.grantedSeconds)}</Fact>
        </dl>
      )}
      {lease && (
        <h2>{keys.length === 0 ? 'No keys' : `${counted(keys.length, 'key')} end with it`}</h2>
      )}
      <ul class="attached">
        {keys.slice(0, KEYS_SHOWN).map((key) => (
          <li>
            <a href={linkTo('keys', { key })}>
              <Bytes bytes={key} />
            </a>
          </li>
        ))}
      </ul>
      {keys.length > KEYS_SHOWN && <p class="muted">These are the first {KEYS_SHOWN}.</p>}
      {isAsking && <RevokeLease table={table} lease={id} close={() => setAsking(false)} />}
    </section>
  );
}
