import type { ReplicaState } from '../../browse/cost.ts';
import { Fact } from '../ui/fact.tsx';
import { number, Text } from '../ui/text.tsx';

/** The replicas, which serve reads with a bound and watches near their clients. */
export function Replicas({ replicas }: { readonly replicas: readonly ReplicaState[] }) {
  if (replicas.length === 0) return null;
  return (
    <section class="replicas" aria-label="Replicas">
      <h2>Replicas</h2>
      <p class="muted">
        They serve watches and reads that accept an age, and do not vote. A replica has every write
        that is older than its age.
      </p>
      <div class="cards">
        {replicas.map((replica) => (
          <ReplicaCard key={replica.name} replica={replica} />
        ))}
      </div>
    </section>
  );
}

function ReplicaCard({ replica }: { readonly replica: ReplicaState }) {
  const { name, isAwake, ageMs, revision, sockets } = replica;
  return (
    <article class="card member" aria-label={name}>
      <header>
        <h3>
          <Text text={name.replace('replicas/', '')} />
        </h3>
        {isAwake === null && <span class="badge danger">down</span>}
        {isAwake === true && <span class="badge ok">awake</span>}
        {isAwake === false && <span class="badge">asleep</span>}
      </header>
      {isAwake === null ? (
        <p class="error">It does not respond. The members serve its clients.</p>
      ) : (
        <dl class="facts">
          <Fact name="Age">{ageText(ageMs)}</Fact>
          <Fact name="Sockets">{number(sockets)}</Fact>
          {revision !== null && <Fact name="Revision">{number(revision)}</Fact>}
        </dl>
      )}
    </article>
  );
}

function ageText(ageMs: number | null): string {
  if (ageMs === null) return 'proved at the next read';
  return ageMs < 1_000 ? `${Math.round(ageMs)} ms` : `${number(Math.round(ageMs / 100) / 10)} s`;
}
