import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { increment, ops, put, range, Single } from '../../../test/support/state/single.ts';
import { encodeCommand, levelMarkOf } from '../../shared/api/command.ts';
import { type ErrorName, EtcdError } from '../../shared/api/errors/error.ts';
import {
  type Command,
  DowngradeInfoSetSchema,
  SealOpenSchema,
  SealSchema,
} from '../../shared/api/gen/command_pb.ts';
import { ReadLeasesRequestSchema, SealPhase } from '../../shared/api/gen/read_lease_pb.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import { STALE_TERM } from './entry.ts';
import { DIGEST_BYTES } from './idempotency/packed_log.ts';
import { ALL_KEYS } from './mvcc/key_range.ts';
import { resetClusterIdentity } from './reset_cluster_identity.ts';
import { hasReadLeases, SEALED } from './seal.ts';

type Configuration = MessageInitShape<typeof ReadLeasesRequestSchema>;

const configure = (fields: Configuration) =>
  ({ case: 'readLeases', value: create(ReadLeasesRequestSchema, fields) }) as const;

const SEAL = { case: 'seal', value: create(SealSchema) } as const;

function sealed(prefix = 'flags/'): Single {
  const member = new Single();
  member.enableFeatures();
  member.apply(configure({ declare: [utf8(prefix)] }));
  member.apply(SEAL);
  return member;
}

function open(member: Single): void {
  const generation = BigInt(member.machine.seal.record.generation);
  member.apply({ case: 'sealOpen', value: create(SealOpenSchema, { generation }) });
}

describe('the seal', () => {
  it.each([
    ['flags/', 'flags/a', '', 2_000],
    ['flags/', 'flags/', 'flags0', 2_000],
    ['flags/', 'flags/', 'flags1', 0],
    ['flags/', 'flags', 'flags0', 0],
    ['flags/', 'flags/', '\0', 0],
    ['flags/', 'flags0', '', 0],
    ['', '\0', '\0', 2_000],
  ])('over %j gives the range from %j to %j a lease of %i ms', (prefix, key, end, ms) => {
    expect(sealed(prefix).machine.seal.readLeaseMs(range(key, end))).toBe(ms);
  });

  it('gives no lease on a past revision, which a compaction may remove', () => {
    expect(sealed().machine.seal.readLeaseMs(range('flags/a', '', { revision: 1n }))).toBe(0);
  });

  it('holds back an increment, and allows no counter with a time to live', () => {
    const member = sealed();
    const expiring = member.apply({ case: 'increment', value: increment('flags/n', { ttl: 5n }) });
    expect(expiring.error).toEqual(EtcdError.of('leaseUnderSeal'));
    expect([expiring.granted, member.machine.leaseCount]).toEqual([[], 0]);
    expect(member.machine.seal.record.phase).toBe(SealPhase.SEALED);
    expect(member.txn({ success: [ops.put('other'), ops.increment('flags/n')] })).toBe(
      SEALED.message,
    );
    expect(member.found('\0', '\0')).toEqual([]);
  });

  it('does not record the refusal under an idempotency key', () => {
    const member = sealed();
    const bytes = (length: number) => new Uint8Array(length).fill(1);
    const idempotency = { digest: bytes(DIGEST_BYTES), fingerprint: bytes(8), bytesMax: 65_536 };
    const request: Command['request'] = { case: 'put', value: put('flags/a') };
    const attempt = (sequence: bigint) =>
      member.applyData(
        encodeCommand({ memberId: 'm2', epoch: 1n, sequence, idempotency, request }),
      );
    expect(attempt(1n)?.error).toBe(SEALED);
    open(member);
    expect(attempt(2n)).toMatchObject({ error: null, revision: 2, firstRevision: null });
    member.apply(SEAL);
    expect(attempt(3n)).toMatchObject({ error: null, revision: 2, firstRevision: 2 });
    expect(member.machine.seal.record.phase).toBe(SealPhase.SEALED);
  });

  it('opens before a downgrade, which leaves no row and no command that could add one', () => {
    const member = sealed();
    const value = create(DowngradeInfoSetSchema, { enabled: true, targetVersion: '3.4.0' });
    // The release before this one has read leases, so only a second downgrade ends them.
    member.downgradeTo('readLeases');
    expect(member.apply({ case: 'downgradeInfoSet', value }).error).toBe(SEALED);
    expect(member.machine.supports('readLeases')).toBe(true);
    open(member);
    expect(member.apply({ case: 'downgradeInfoSet', value }).error).toBeNull();
    const request = configure({ declare: [utf8('a')] });
    const origin = { memberId: 'm2', epoch: 1n, sequence: 1n, onlyInTerm: levelMarkOf(request) };
    expect(member.applyData(encodeCommand({ ...origin, request }))?.error).toBe(STALE_TERM.error);
    member.machine.flush();
    expect(member.store.scan('seal', ALL_KEYS, 1)).toEqual([]);
  });

  it('keeps its prefixes in a restore, and is open', () => {
    const member = sealed();
    expect(member.machine.needsFlush()).toBe(true);
    member.machine.flush();
    resetClusterIdentity(member.store);
    member.restart();
    expect(hasReadLeases(member.store)).toBe(true);
    expect(member.machine.seal.record.phase).toBe(SealPhase.OPEN);
  });

  it.each<[Configuration, ErrorName]>([
    [{ durationMs: 499 }, 'invalidReadLeaseDuration'],
    [{ durationMs: 4_001 }, 'invalidReadLeaseDuration'],
    [{ declare: [new Uint8Array(1_025)] }, 'readLeasePrefixTooLong'],
    [{ declare: Array.from({ length: 64 }, (_, i) => utf8(`${i}`)) }, 'tooManyReadLeasePrefixes'],
  ])('stays sealed after invalid request %#', (fields, error) => {
    const member = sealed();
    expect(member.apply(configure(fields)).error).toEqual(EtcdError.of(error));
    expect(member.machine.seal.record.phase).toBe(SealPhase.SEALED);
  });
});
