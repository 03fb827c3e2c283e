/** A test that `npm test` passes, and that must fail with a mutant. */
export interface NamedTest {
  readonly mutant: string;
  readonly file: string;
  readonly title: string;
}

/** For the mutants of code that the simulator does not run, or of cases that it rarely reaches. */
export const NAMED_TESTS: readonly NamedTest[] = [
  {
    mutant: 'held-clock-trusted',
    file: 'src/server/member/platform/timers.test.ts',
    title: 'is trusted only before the earliest pending timer',
  },
  {
    mutant: 'replica-age-not-passed-on',
    file: 'src/server/member/server/replica_server.test.ts',
    title: 'count the age of the first replica at the others',
  },
  {
    mutant: 'cache-key-without-cluster',
    file: 'src/server/gateway/read_cache.test.ts',
    title: 'serves no other credential, encoding, request or cluster',
  },
  {
    mutant: 'page-tag-without-count',
    file: 'src/server/gateway/keys/entity_tag.test.ts',
    title: 'the tag of a page changes when any key but the newest is deleted',
  },
  {
    mutant: 'restore-does-not-wait',
    file: 'test/integration/read_leases.test.ts',
    title: 'a restore outlasts the read leases',
  },
  {
    mutant: 'deletion-does-not-wait',
    file: 'test/integration/read_leases.test.ts',
    title: 'a deletion outlasts the read leases',
  },
  {
    mutant: 'no-hysteresis',
    file: 'src/server/member/replica_pool/pool.test.ts',
    title: 'rises with the calls up to the maximum, and falls a minute after them',
  },
];
