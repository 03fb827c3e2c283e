import { Clock3, Crown, Lock } from 'lucide-preact';
import { equalBytes } from '../../shared/lib/bytes.ts';
import { goTo } from '../route.ts';
import { Empty } from '../ui/screen.tsx';
import { Bytes, counted, number } from '../ui/text.tsx';
import { VirtualList } from '../ui/virtual_list.tsx';
import { Holder } from './holder.tsx';
import type { LeaseState, LockState } from './lease_book.ts';
import { LeaseTimeLeft } from './lease_time_left.tsx';
import type { LockTable } from './lock_table.ts';

const ROW_HEIGHT = 56;

interface Props<T> {
  readonly table: LockTable;
  readonly nowMs: number;
  readonly selected: T;
}

export function LockList({ table, nowMs, selected }: Props<Uint8Array | undefined>) {
  const { locks } = table.book;
  if (locks.length === 0) {
    return (
      <Empty icon={Lock} title="No locks">
        <p class="muted">A lock or an election appears here as soon as a client asks for it.</p>
      </Empty>
    );
  }
  return (
    <VirtualList
      count={locks.length}
      rowHeight={ROW_HEIGHT}
      label="Locks and elections"
      selected={selected ? locks.findIndex(({ name }) => equalBytes(name, selected)) : -1}
      open={(index) => goTo('locks', { lock: locks[index]?.name })}
      row={(index) => {
        const lock = locks[index];
        return lock && <LockRow lock={lock} table={table} nowMs={nowMs} />;
      }}
    />
  );
}

interface RowProps {
  readonly table: LockTable;
  readonly nowMs: number;
}

function LockRow({ lock, table, nowMs }: RowProps & { readonly lock: LockState }) {
  const { name, queue } = lock;
  const [holder] = queue;
  const isElection = holder.value.length > 0;
  const Icon = isElection ? Crown : Lock;
  return (
    <>
      <Icon size={15} class="icon" aria-label={isElection ? 'election' : 'lock'} />
      <div class="two-lines">
        <span class="name">
          <Bytes bytes={name} />
        </span>
        <LeaseTimeLeft table={table} id={holder.lease} nowMs={nowMs} />
        <span class="name muted">
          <Holder place={holder} />
        </span>
        <span class="muted">
          {queue.length > 1 && `${number(queue.length - 1)} waiting · `}
          {`token ${number(holder.token)}`}
        </span>
      </div>
    </>
  );
}

export function LeaseList({ table, nowMs, selected }: Props<bigint | null>) {
  const leases = table.book.otherLeases;
  if (leases.length === 0) {
    return (
      <Empty icon={Clock3} title="No other leases">
        <p class="muted">These would be leases that hold no lock and wait for none.</p>
      </Empty>
    );
  }
  return (
    <VirtualList
      count={leases.length}
      rowHeight={ROW_HEIGHT}
      label="Leases"
      selected={leases.findIndex(({ id }) => id === selected)}
      open={(index) => goTo('locks', { lease: leases[index]?.id.toString(16) })}
      row={(index) => {
        const lease = leases[index];
        return lease && <LeaseRow lease={lease} table={table} nowMs={nowMs} />;
      }}
    />
  );
}

function LeaseRow({ lease, table, nowMs }: RowProps & { readonly lease: LeaseState }) {
  const { id, keys } = lease;
  const [first] = keys.values();
  return (
    <>
      <Clock3 size={15} class="icon" aria-hidden />
      <div class="two-lines">
        <span class="name">{id.toString(16)}</span>
        <LeaseTimeLeft table={table} id={id} nowMs={nowMs} />
        <span class="name muted">{first && <Bytes bytes={first} />}</span>
        <span class="muted">{counted(keys.size, 'key')}</span>
      </div>
    </>
  );
}
