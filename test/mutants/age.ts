import type { Mutant } from './mutant.ts';

/** Bugs in proofs of freshness and in the isolate's cache. */
export const AGE_MUTANTS: readonly Mutant[] = [
  {
    name: 'replica-age-from-receipt',
    origin: 'RFC 9111 §4.2.3: an age counts from the request',
    effect: 'a replica dates a proof by the response of its parent',
    edits: [
      {
        file: 'src/server/replica/replica_node.ts',
        find: 'this.proofs.add(requestedMs',
        replace: 'this.proofs.add((MUTATED ? this.#environment.nowMs() : requestedMs)',
      },
    ],
  },
  {
    name: 'isolate-age-from-receipt',
    origin: 'RFC 9111 §4.2.3: an age counts from the request',
    effect: 'an isolate dates an entry by the response',
    edits: [
      {
        file: 'src/server/gateway/members/read_cache.ts',
        find: 'provenMs: sentMs',
        replace: 'provenMs: (MUTATED ? this.#host.nowMs() : sentMs)',
      },
    ],
  },
  {
    name: 'replica-age-not-passed-on',
    origin: 'RFC 9111 §4.2.3: an age includes that of every cache on the way',
    effect: 'a replica ignores the age of the replica that feeds it',
    edits: [
      {
        file: 'src/server/replica/replica_node.ts',
        find: ' - ageMs, batch.lastIndex',
        replace: ' - (MUTATED ? 0 : ageMs), batch.lastIndex',
      },
    ],
  },
  {
    name: 'isolate-age-not-passed-on',
    origin: 'RFC 9111 §4.2.3: an age includes that of every cache on the way',
    effect: 'an isolate ignores the age of the response',
    edits: [
      {
        file: 'src/server/gateway/members/read_cache.ts',
        find: ' - provenance.ageMs',
        replace: ' - (MUTATED ? 0 : provenance.ageMs)',
      },
    ],
  },
  {
    name: 'proof-not-applied',
    origin: 'Raft thesis §6.4: a read waits until its confirmed index is applied',
    effect: 'a proof counts before the copy has applied its index',
    edits: [
      {
        file: 'src/server/member/raft_node/proofs.ts',
        find: 'if (index <= appliedIndex) {',
        replace: 'if (index <= appliedIndex || MUTATED) {',
      },
    ],
  },
  {
    name: 'proof-not-confirmed',
    origin: 'Raft thesis §6.4: a read waits until its confirmed index is applied',
    effect: 'a parent gives a replica its applied index as a proof',
    edits: [
      {
        file: 'src/server/member/feed/feed.ts',
        find: 'if (!isProven) await',
        replace: 'if (!isProven && !MUTATED) await',
      },
    ],
  },
  {
    name: 'proof-survives-restart',
    origin: 'the clocks of two instances are not comparable',
    effect: 'a new instance of a replica keeps the proofs of the last one',
    edits: [
      {
        file: 'src/server/replica/replica_node.ts',
        find: '    this.#observer = observer;',
        replace:
          '    this.#observer = observer;\n    if (MUTATED) this.proofs = environment.config.lastProofs ??= this.proofs;',
      },
    ],
  },
  {
    name: 'age-from-held-clock',
    origin: "workerd's clock does not pass a pending timer",
    effect: 'a copy states its age by a clock that an overdue timer holds',
    edits: [
      {
        file: 'src/server/member/reads/copy_reads.ts',
        find: 'environment.trustedNowMs();\n    if (trustedMs !== null) {',
        replace:
          'MUTATED ? environment.nowMs() : environment.trustedNowMs();\n    if (trustedMs !== null) {',
      },
    ],
  },
  {
    name: 'held-clock-trusted',
    origin: "workerd's clock does not pass a pending timer",
    effect: 'an object trusts its clock although a timer is due',
    edits: [
      {
        file: 'src/server/member/platform/timers.ts',
        find: 'nowMs < this.#earliestMs ?',
        replace: '(nowMs < this.#earliestMs || MUTATED) ?',
      },
    ],
  },
  {
    name: 'default-read-uses-proof',
    origin: "etcd's rule: reads are linearizable by default",
    effect: 'a read that asks for nothing is answered from a proof',
    edits: [
      {
        file: 'src/server/member/rpc/kv_service.ts',
        find: 'const wanted = call.context.freshness;',
        replace:
          'const wanted = call.context.freshness ?? (MUTATED ? { maxStalenessMs: 500 } : undefined);',
      },
    ],
  },
  {
    name: 'floor-ignored',
    origin: 'Terry et al., Session Guarantees: a client reads its own writes',
    effect: 'a copy answers below the floor of the request',
    edits: [
      {
        file: 'src/shared/api/freshness.ts',
        find: 'floor.revision <= copy.revision',
        replace: '(floor.revision <= copy.revision || MUTATED)',
      },
    ],
  },
  {
    name: 'cache-key-without-credential',
    origin: 'RFC 9111 §3.5: a response to one user serves no other',
    effect: 'an entry serves every user',
    edits: [
      {
        file: 'src/server/gateway/members/read_cache.ts',
        find: 'credentialOf(context)',
        replace: "MUTATED ? '' : credentialOf(context)",
      },
    ],
  },
  {
    name: 'cache-key-without-cluster',
    origin: 'RFC 9111 §4: an entry serves only its own target',
    effect: 'an entry serves every cluster',
    edits: [
      {
        file: 'src/server/gateway/members/read_cache.ts',
        find: 'this.#clusterCount++',
        replace: 'MUTATED ? 0 : this.#clusterCount++',
      },
    ],
  },
  {
    name: 'page-tag-without-count',
    origin: 'RFC 9110 §8.8.1: a strong tag changes with the content',
    effect: 'the tag of a page is only its highest revision, which a deletion keeps',
    edits: [
      {
        file: 'src/server/gateway/keys/entity_tag.ts',
        find: 'Number(kv.mod_revision)), 0);',
        replace: 'Number(kv.mod_revision)), 0);\n  if (MUTATED) return String(highest);',
      },
    ],
  },
];
