import type { Mutant } from './mutant.ts';

/** Bugs in the replicated state machine. */
export const STATE_MUTANTS: readonly Mutant[] = [
  {
    name: 'applied-index-apart',
    origin: 'etcd #13766 (3.5.0 to 3.5.2): the applied index is saved after the data it describes',
    effect: 'a flush leaves the row of the applied index to the next flush',
    edits: [
      {
        file: 'src/server/state/state_machine.ts',
        find: "    this.#store.put('meta', [{ key: META_KEY, value: encodeMeta(this.#meta) }]);",
        replace:
          '    const now = encodeMeta(this.#meta);\n' +
          '    const value = MUTATED ? this.metaBefore : now;\n    this.metaBefore = now;\n' +
          "    if (value) this.#store.put('meta', [{ key: META_KEY, value }]);",
      },
    ],
  },
  {
    name: 'dedup-missing',
    origin: 'Raft thesis §6.3, the reason for request ids',
    effect: 'a command that was proposed twice is applied twice',
    edits: [
      {
        file: 'src/server/state/state_machine.ts',
        find: '!this.#origins.isNew(origin)',
        replace: '!(this.#origins.isNew(origin) || MUTATED)',
      },
    ],
  },
  {
    name: 'idempotency-key-ignored',
    origin: 'Raft thesis §6.3: a client repeats a command at another member',
    effect: 'a repeat is applied again',
    edits: [
      {
        file: 'src/server/state/idempotency/execute_once.ts',
        find: 'if (first !== null) return first;',
        replace: 'if (first !== null && !MUTATED) return first;',
      },
    ],
  },
  {
    name: 'forgotten-key-applied',
    origin: 'Raft thesis §6.3: a command of an expired session must fail',
    effect: 'a repeat whose key the record has dropped is applied again',
    edits: [
      {
        file: 'src/server/state/idempotency/record.ts',
        find: 'return isRecent && ',
        replace: 'return isRecent && !MUTATED && ',
      },
    ],
  },
  {
    name: 'idempotency-keys-not-flushed',
    origin: 'Raft thesis §6.3: sessions are a part of the state',
    effect: 'a member that restarts has lost the keys',
    edits: [
      {
        file: 'src/server/state/store/store.ts',
        find: '    this.idempotency.flush();',
        replace: '    if (!MUTATED) this.idempotency.flush();',
      },
    ],
  },
  {
    name: 'idempotency-keys-not-in-snapshot',
    origin: 'Raft thesis §5.1: a snapshot must contain the sessions',
    effect: 'a member that installs a snapshot has lost the keys',
    edits: [
      {
        file: 'src/server/state/store/store.ts',
        find: "'idempotency', 'v2']",
        replace: "...(MUTATED ? [] : ['idempotency']), 'v2']",
      },
    ],
  },
  {
    name: 'late-first-attempt-applied',
    origin: 'a repeat may overtake its first attempt',
    effect: 'other writes displace the key of a repeat, and the first attempt is applied as well',
    edits: [
      {
        file: 'src/server/state/idempotency/record.ts',
        find: 'since === 0n ? [firsts',
        replace: 'since === 0n || MUTATED ? [firsts',
      },
    ],
  },
  {
    name: 'repeat-has-new-revision',
    origin: 'the Idempotency-Key draft: a repeat has the result of the first request',
    effect: 'the response to a repeat has the current revision',
    edits: [
      {
        file: 'src/server/member/rpc/kv_service.ts',
        find: 'result.firstRevision ?? result.revision',
        replace: '(MUTATED ? null : result.firstRevision) ?? result.revision',
      },
    ],
  },
  {
    name: 'race-lost-to-itself',
    origin: 'Raft thesis §6.3: every attempt has the result of the one that was applied',
    effect: 'a read tells a transaction that it has lost, although its other attempt has won',
    edits: [
      {
        file: 'src/server/member/requests/raft_requests.ts',
        find: 'return this.#recorded(request, request.value',
        replace: 'return MUTATED || this.#recorded(request, request.value',
      },
    ],
  },
  {
    name: 'race-lost-without-read-index',
    origin: 'Raft thesis §6.4',
    effect: 'a member that lags answers a lost transaction from its old state',
    edits: [
      {
        file: 'src/server/member/rpc/races/races.ts',
        find: 'this.#member.beforeRead(',
        replace: 'if (MUTATED) return this.#answer(racer); this.#member.beforeRead(',
      },
    ],
  },
  {
    name: 'compaction-drops-tombstone',
    origin: 'etcd #18089 and #19179',
    effect: 'compaction drops the deletion at the compact revision, so that a watch misses it',
    edits: [
      {
        file: 'src/server/state/mvcc/compaction.ts',
        find: 'if (deleted && revision < target)',
        replace: 'if (deleted && (revision < target || MUTATED))',
      },
    ],
  },
  {
    name: 'compaction-drops-latest',
    origin: 'the rule of compaction: what is live at the compact revision stays readable there',
    effect: 'compaction drops the newest version of a key at or below the compact revision',
    edits: [
      {
        file: 'src/server/state/mvcc/compaction.ts',
        find: 'if (revision > target) break;',
        replace:
          'if (revision > target) break;\n      if (MUTATED) obsolete.push({ revision, sub });',
      },
    ],
  },
  {
    name: 'apply-partial-txn',
    origin: 'the rule of transactions: all or nothing',
    effect: 'a transaction that fails half-way leaves its first writes behind',
    edits: [
      {
        file: 'src/server/state/mvcc/txn.ts',
        find: 'if (!run.isResumed)',
        replace: 'if (!run.isResumed && !MUTATED)',
      },
      {
        file: 'src/server/state/commands.ts',
        find: '  parts.rollback();\n  return failure(told);',
        replace:
          '  if (MUTATED) return { ...failure(told), changes: parts.commit(), v2: parts.v2.commit() };\n' +
          '  parts.rollback();\n  return failure(told);',
      },
    ],
  },
  {
    name: 'txn-range-sees-compaction-progress',
    origin: 'etcd #18667',
    effect: 'a range below the compact revision fails only where compaction has come that far',
    edits: [
      {
        file: 'src/server/state/mvcc/mvcc.ts',
        find: '< view.compactRevision)',
        replace: '< (MUTATED ? this.#compactedRevision : view.compactRevision))',
      },
    ],
  },
  {
    name: 'term-binding-ignored',
    origin: 'etcd #12528 and #15247: a paused leader ended leases that its successor had renewed',
    effect: "a leader's command takes effect in a later term as well",
    edits: [
      {
        file: 'src/server/state/state_machine.ts',
        find: 'if (isStaleTerm(',
        replace: 'if (!MUTATED && isStaleTerm(',
      },
    ],
  },
  {
    name: 'lease-expiry-ignores-generation',
    origin: 'the ABA problem: a lease is revoked, and its id is granted again',
    effect: 'the expiry of the first lease ends the second one of the same id',
    edits: [
      {
        file: 'src/server/state/mvcc/deletion.ts',
        find: 'if (leases.get(leaseId)?.generation !== Number(generation)) throw',
        replace: 'if (!MUTATED && leases.get(leaseId)?.generation !== Number(generation)) throw',
      },
    ],
  },
  {
    name: 'lease-revoked-in-pieces',
    origin: "etcd's rule: the keys of a lease are deleted in one revision",
    effect: 'each key of a revoked lease is deleted in a revision of its own',
    edits: [
      {
        file: 'src/server/state/mvcc/deletion.ts',
        find: 'if (previous.lease === 0n) continue;',
        replace: 'if (previous.lease === 0n) continue;\n    if (MUTATED) mvcc.commit();',
      },
    ],
  },
  {
    name: 'lease-reattach-duplicates',
    origin: "etcd's rule: a key belongs to one lease",
    effect: 'a key stays attached to the lease that it had before',
    edits: [
      {
        file: 'src/server/state/lease.ts',
        find: 'this.table.set(rowKey(ATTACHMENT_ROWS, from, key)',
        replace: 'if (!MUTATED) this.table.set(rowKey(ATTACHMENT_ROWS, from, key)',
      },
    ],
  },
  {
    name: 'removed-id-returns',
    origin: "etcd's rule: the id of a removed member never comes back",
    effect: 'a removed member comes back under its old id, and with its old promises',
    edits: [
      {
        file: 'src/server/state/member_table.ts',
        find: 'if (this.table.get(keyOfMember(memberId)) !== null) throw',
        replace:
          'const known = this.table.get(keyOfMember(memberId));\n' +
          '    if (known !== null && !(known.removed && MUTATED)) throw',
      },
    ],
  },
  {
    name: 'auth-nested-unchecked',
    origin: 'CVE-2026-33343: permissions were checked at the outermost level alone',
    effect: 'nested transactions do what their caller may not',
    edits: [
      {
        file: 'src/server/state/auth/authorizer.ts',
        find: '        return this.checkTxn(caller, request.value);',
        replace: '        return MUTATED ? undefined : this.checkTxn(caller, request.value);',
      },
    ],
  },
  {
    name: 'auth-previous-leaks',
    origin: "etcd's rule: prev_kv is a read",
    effect: 'a user who may only write receives the previous value',
    edits: [
      {
        file: 'src/server/state/auth/authorizer.ts',
        find: 'if (prevKv) this.checkRead(caller, key);',
        replace: 'if (prevKv && !MUTATED) this.checkRead(caller, key);',
      },
      {
        file: 'src/server/state/auth/authorizer.ts',
        find: 'if (prevKv) this.checkRead(caller, key, rangeEnd);',
        replace: 'if (prevKv && !MUTATED) this.checkRead(caller, key, rangeEnd);',
      },
    ],
  },
  {
    name: 'auth-revision-ignored',
    origin: 'etcd #11652',
    effect: 'a request that was authenticated before a change of rights is carried out after it',
    edits: [
      {
        file: 'src/server/state/auth/authorizer.ts',
        find: 'if (authRevision < BigInt(this.#auth.revision)) throw',
        replace: 'if (!MUTATED && authRevision < BigInt(this.#auth.revision)) throw',
      },
    ],
  },
  {
    name: 'v2-picture-torn',
    origin: 'the rule of snapshots: all rows are of one index',
    effect: 'a snapshot has rows of the v2 tree that were changed after it was opened',
    edits: [
      {
        file: 'src/server/state/snapshot_overlay.ts',
        find: 'if (range === undefined) continue;',
        replace: "if (range === undefined || (MUTATED && table === 'v2')) continue;",
      },
    ],
  },
];
