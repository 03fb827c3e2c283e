import { indexKeyOf, recordKeyIn } from '../../browse/collections/layout.ts';
import type { messages } from '../../client/index.ts';
import { deadlineOf, type KeyRecord } from '../../shared/records/record.ts';
import { linkTo } from '../route.ts';
import { ChangeTime } from '../ui/change_time.tsx';
import { Fact } from '../ui/fact.tsx';
import { duration } from '../ui/lease_time.ts';
import { Bytes, number, size } from '../ui/text.tsx';
import { TimeLeft } from '../ui/time_left.tsx';
import { useData } from '../ui/use_data.ts';
import { useNow } from '../ui/use_now.ts';

interface Props {
  readonly kv: messages.KeyValue;
  /** null: not read yet. */
  readonly described: KeyRecord | null;
}

/** What the cluster knows about a key besides its value. */
export function KeyFacts({ kv, described }: Props) {
  const { value, createRevision, modRevision, version, lease } = kv;
  const expiresMs = described ? deadlineOf(described) : undefined;
  const metadata = described?.metadata?.json;
  return (
    <dl class="facts">
      <IndexFacts kv={kv} />
      <Fact name="Size">{size(value.length)}</Fact>
      <Fact name="Changed">
        revision {number(modRevision)}
        <ChangeTime of={kv.key} revision={modRevision}>
          ,{' '}
        </ChangeTime>
      </Fact>
      <Fact name="Created">revision {number(createRevision)}</Fact>
      <Fact name="Version">{number(version)}</Fact>
      {expiresMs !== undefined && <Deadline atMs={expiresMs} />}
      {described !== null && expiresMs === undefined && lease !== 0n && (
        <Expiry key={lease.toString()} lease={lease} />
      )}
      {metadata !== undefined && (
        <Fact name="Metadata">
          <code class="metadata">{metadata}</code>
        </Fact>
      )}
    </dl>
  );
}

/** The record of an index key, and the key's own name, which commands need. */
function IndexFacts({ kv }: Pick<Props, 'kv'>) {
  const entry = indexKeyOf(kv.key);
  if (entry === null) return null;
  const key = recordKeyIn(entry.collection, kv.value);
  return (
    <>
      <Fact name="Record">
        <a class="metadata" href={linkTo('keys', { key })}>
          <Bytes bytes={key} />
        </a>
      </Fact>
      <Fact name="Stored as">
        <code class="metadata">
          <Bytes bytes={kv.key} />
        </code>
      </Fact>
    </>
  );
}

function Deadline({ atMs }: { readonly atMs: number }) {
  const leftMs = atMs - useNow();
  const date = new Date(atMs);
  return (
    <Fact name="Expires">
      <time dateTime={date.toISOString()}>{date.toLocaleString()}</time>
      {leftMs > 0 && `, in ${duration(leftMs / 1_000)}`}
    </Fact>
  );
}

function Expiry({ lease }: { readonly lease: bigint }) {
  const nowMs = useNow();
  const { value: time, reload } = useData(async (etcd) => {
    const readMs = Date.now();
    const { TTL, grantedTTL } = await etcd.call('/v3/lease/timetolive', { ID: lease });
    return { readMs, leftSeconds: TTL, grantedSeconds: grantedTTL };
  });
  return (
    <Fact name="Ends with its lease">
      <a href={linkTo('locks', { lease: lease.toString(16) })}>{lease.toString(16)}</a>{' '}
      <TimeLeft time={time} nowMs={nowMs} read={reload} />
    </Fact>
  );
}
