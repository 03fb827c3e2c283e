import { CircleDollarSign, RefreshCw } from 'lucide-preact';
import { type Cost as Costs, PLAN_DOLLARS } from '../../browse/cost.ts';
import { dayOnFreePlan, NOT_COUNTED } from '../../browse/free_plan.ts';
import { atMeasuredRate, measuredNote, measuredTime } from '../../browse/measured_cost.ts';
import { type NamedCost, withNamed } from '../../browse/named_cost.ts';
import { billing } from '../../shared/config/prices.ts';
import { Empty, Problem, ScreenHead } from '../ui/screen.tsx';
import { counted } from '../ui/text.tsx';
import { useData } from '../ui/use_data.ts';
import { Awake } from './awake.tsx';
import { dollars } from './causes.ts';
import { costsOf } from './read_cost.ts';
import { Shares } from './shares.tsx';

/** What the cluster costs, awake and asleep, and what keeps it awake. */
export function Cost() {
  const { value: read, problem, reload } = useData(costsOf);
  const { own: value = null, named = null } = read ?? {};
  return (
    <div class="cost">
      <ScreenHead
        title="Cost"
        about="What this use costs on Cloudflare. A cluster on your own machines pays none of it."
      >
        <button type="button" onClick={reload}>
          <RefreshCw size={14} aria-hidden /> Read again
        </button>
      </ScreenHead>
      {problem !== null && <Problem text={problem} retry={reload} />}
      {value === null && problem === null && <p class="muted">Reading the figures…</p>}
      {value?.members.length === 0 && (
        <Empty icon={CircleDollarSign} title="This server counts no costs">
          <p>It is another etcd. edgetcd counts what Cloudflare would bill for each request.</p>
        </Empty>
      )}
      {value !== null && value.members.length > 0 && <Figures own={value} named={named} />}
    </div>
  );
}

function Figures({ own, named }: { readonly own: Costs; readonly named: NamedCost | null }) {
  const all = atMeasuredRate(withNamed(own, named));
  const hasSums = own.kinds.length > 0;
  const note = measuredNote(all, named);
  return (
    <>
      <Sums cost={all} />
      {hasSums && note !== null && <p class="muted">{note}</p>}
      <ReplicaShare cost={own} />
      {named !== null && <NamedShare named={named} />}
      {own.members.length === 1 && (
        <p class="muted">
          These are the figures of the member {own.members[0]?.name}. Members that have addresses of
          their own count for themselves.
        </p>
      )}
      <Awake cost={own} />
      {hasSums && (
        <Shares kinds={atMeasuredRate(own, all.measured).kinds} time={measuredTime(all)} />
      )}
      {hasSums && <FreePlan cost={all} />}
    </>
  );
}

function FreePlan({ cost }: { readonly cost: Costs }) {
  return (
    <section class="card">
      <h2>A day like {measuredTime(cost)}, on the Free plan</h2>
      {dayOnFreePlan(cost).map(({ kind, text, remedy }) => (
        <p key={kind}>
          {text}
          {remedy !== null && (
            <>
              . <strong>Over the limit:</strong> {remedy}.
            </>
          )}
        </p>
      ))}
      <p>{NOT_COUNTED}</p>
    </section>
  );
}

function Sums({ cost }: { readonly cost: Costs }) {
  const { monthSoFar, month, monthAsleep, monthBill } = cost;
  if (monthSoFar === null) {
    return <Problem text="A member or a replica does not respond, so the sum is not known now." />;
  }
  return (
    <div class="cards">
      <Sum title="This month so far" sum={monthSoFar} note="at list prices" />
      <Sum title="A month asleep" sum={monthAsleep} note="only the storage" />
      <Sum title={`A month like ${measuredTime(cost)}`} sum={month} note={hourNote(month)} />
      <Sum
        title="The bill of such a month"
        sum={monthBill}
        note={`$${PLAN_DOLLARS} for the plan, plus the use above its allowance`}
      />
    </div>
  );
}

/** One import or test makes a month look expensive, so the note has the hour that it repeats. */
function hourNote(month: number | null): string {
  if (month === null) return 'at list prices';
  const hours = billing.monthSeconds / 3_600;
  return `if each of its ${hours} hours costs ${dollars(month / hours)}, at list prices`;
}

function ReplicaShare({ cost: { replicas } }: { readonly cost: Costs }) {
  if (replicas.length === 0) return null;
  const soFar = replicas.reduce((sum, { monthSoFar }) => sum + (monthSoFar ?? 0), 0);
  const awake = replicas.filter(({ isAwake }) => isAwake).length;
  return (
    <p class="muted">
      The sums include {counted(replicas.length, 'replica')}, with {dollars(soFar)} so far. Awake
      now: {awake}.
    </p>
  );
}

function NamedShare({ named: { count, monthSoFar, lacking } }: { readonly named: NamedCost }) {
  if (count === 0 && lacking === null) return null;
  return (
    <p class="muted">
      {count > 0 &&
        `The sums include ${counted(count, 'named cluster')}, with ${dollars(monthSoFar)} so far. The details below are those of the default cluster. `}
      {lacking !== null && `The sums lack named clusters: ${lacking}.`}
    </p>
  );
}

interface SumProps {
  readonly title: string;
  readonly sum: number | null;
  readonly note: string;
}

function Sum({ title, sum, note }: SumProps) {
  return (
    <section class="card sum">
      <h2>{title}</h2>
      <p class="dollars">{sum === null ? 'not known' : dollars(sum)}</p>
      <p class="muted">{note}</p>
    </section>
  );
}
