import { Lock, RotateCw, ShieldX } from 'lucide-preact';
import { mapKey } from '../../shared/lib/bytes.ts';
import { client } from '../connection.ts';
import { linkTo, route, textParam } from '../route.ts';
import { Empty, Problem } from '../ui/screen.tsx';
import { number } from '../ui/text.tsx';
import { useNow } from '../ui/use_now.ts';
import { LeasePane } from './lease_pane.tsx';
import { LeaseList, LockList } from './lists.tsx';
import { LockPane } from './lock_pane.tsx';
import type { LockTable } from './lock_table.ts';
import { useLockTable } from './use_lock_table.ts';

/** Locks, elections and leases on the left, the selected one on the right. */
export function Locks() {
  const { table, reload } = useLockTable();
  const nowMs = useNow();
  const problem = table.problem.value;
  const { lock } = route.value.params;
  const lease = leaseParam();
  const isOpen = lock !== undefined || lease !== null;
  if (table.state.value === 'denied') return <Denied retry={reload} />;
  return (
    <div class={isOpen ? 'keys with-key' : 'keys'}>
      <section class="folder" aria-label="Locks and leases">
        <Head table={table} reload={reload} />
        {problem !== null && <Problem text={problem} retry={reload} />}
        <List table={table} nowMs={nowMs} selectedLock={lock} selectedLease={lease} />
        <Rest table={table} />
      </section>
      {lock !== undefined && (
        <LockPane key={mapKey(lock)} table={table} name={lock} nowMs={nowMs} />
      )}
      {lease !== null && (
        <LeasePane key={lease.toString()} table={table} id={lease} nowMs={nowMs} />
      )}
      {!isOpen && (
        <section class="key-pane nothing">
          <Empty icon={Lock} title="Choose a lock to see who waits for it" />
        </section>
      )}
    </div>
  );
}

function leaseParam(): bigint | null {
  const text = textParam('lease');
  return text !== undefined && /^[\da-f]{1,16}$/.test(text) ? BigInt(`0x${text}`) : null;
}

/** Leases are a tab of their own, unless the selected one was reached from a lock. */
function isLeaseView(): boolean {
  return route.value.params['view'] !== undefined || leaseParam() !== null;
}

function Head({ table, reload }: { readonly table: LockTable; readonly reload: () => void }) {
  const { locks, otherLeases } = table.book;
  const tab = (title: string, count: number, isCurrent: boolean, params = {}) => (
    <a href={linkTo('locks', params)} {...(isCurrent && { 'aria-current': 'page' as const })}>
      {title} {table.state.value === 'read' && <span class="badge">{number(count)}</span>}
    </a>
  );
  return (
    <div class="folder-head">
      <nav class="tabs" aria-label="Locks or leases">
        {tab('Locks', locks.length, !isLeaseView())}
        {tab('Other leases', otherLeases.length, isLeaseView(), { view: 'leases' })}
      </nav>
      <button type="button" title="Read again, with the times left" onClick={reload}>
        <RotateCw size={16} aria-label="Read again" />
      </button>
    </div>
  );
}

interface ListProps {
  readonly table: LockTable;
  readonly nowMs: number;
  readonly selectedLock: Uint8Array | undefined;
  readonly selectedLease: bigint | null;
}

function List({ table, nowMs, selectedLock, selectedLease }: ListProps) {
  if (table.state.value !== 'read') {
    const isReading = table.problem.value === null;
    return <p class="list-note muted">{isReading && 'Reading the leases…'}</p>;
  }
  if (isLeaseView()) return <LeaseList table={table} nowMs={nowMs} selected={selectedLease} />;
  return <LockList table={table} nowMs={nowMs} selected={selectedLock} />;
}

/** Says how many leases were not read. */
function Rest({ table }: { readonly table: LockTable }) {
  const { restCount, book } = table;
  if (restCount === 0) return null;
  const readMore = (): void => {
    const etcd = client.value;
    if (etcd !== null) void table.readMore(etcd, new AbortController().signal);
  };
  return (
    <p class="list-foot muted">
      Of the {number(book.leaseCount + restCount)} leases, {number(book.leaseCount)} were read.{' '}
      <button type="button" onClick={readMore}>
        Read more
      </button>
    </p>
  );
}

function Denied({ retry }: { readonly retry: () => void }) {
  return (
    <Empty icon={ShieldX} title="You may not list leases">
      <p>
        Locks are found by their leases, and the list of leases needs the permission to read all
        keys.
      </p>
      <button type="button" onClick={retry}>
        Try again
      </button>
    </Empty>
  );
}
