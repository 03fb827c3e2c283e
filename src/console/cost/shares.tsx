import type { Cost, KindOfCost } from '../../browse/cost.ts';
import { dollars } from './causes.ts';

/** What Cloudflare bills, by the label `kind` of the metrics. */
const NAMES: Readonly<Record<string, readonly [name: string, about: string]>> = {
  worker: ['Requests', 'of clients'],
  requests: ['Requests to members', 'also between them'],
  duration: ['Time awake', 'of all members'],
  rows_read: ['Rows read', 'in SQLite'],
  rows_written: ['Rows written', 'the log, the keys and their history'],
  storage: ['Storage', 'also while the cluster sleeps'],
  logs: ['Logs', 'lines that members write'],
  backups: ['Backups', 'requests to the bucket'],
};

/** A month like the measured time against a month asleep, and what each kind of use costs. */
export function Shares({ kinds, time }: Pick<Cost, 'kinds'> & { readonly time: string }) {
  const sum = kinds.reduce((sum, { month }) => sum + month, 0);
  // Another release does not say it.
  const hasPlan = kinds.some(({ included }) => included !== null);
  return (
    <section class="card shares">
      <h2>A month awake and asleep</h2>
      <div class="bars" aria-hidden>
        <span>Like {time}</span>
        <Bar kinds={kinds} sum={sum} />
        <span>Asleep</span>
        <Bar kinds={kinds.filter(({ kind }) => kind === 'storage')} sum={sum} />
      </div>
      <table>
        <thead>
          <tr>
            <th>For</th>
            <th class="number">So far</th>
            <th class="number">Like {time}</th>
            {hasPlan && <th class="number">Of what the plan includes</th>}
          </tr>
        </thead>
        <tbody>
          {kinds.map((each) => (
            <Row key={each.kind} {...each} />
          ))}
        </tbody>
      </table>
    </section>
  );
}

function Bar({ kinds, sum }: Pick<Cost, 'kinds'> & { readonly sum: number }) {
  // Without any use there are no shares.
  const used = kinds.filter(({ month }) => month > 0);
  return (
    <div class="bar-line">
      {used.map(({ kind, month }) => (
        <div class={`kind-${kind}`} style={{ width: `${(month / sum) * 100}%` }} />
      ))}
    </div>
  );
}

function Row({ kind, monthSoFar, month, projected, included }: KindOfCost) {
  const [name, about] = NAMES[kind] ?? [kind, ''];
  return (
    <tr>
      <td>
        <span class={`dot kind-${kind}`} aria-hidden /> {name} <span class="muted">{about}</span>
      </td>
      <td class="number">{dollars(monthSoFar)}</td>
      <td class="number">{dollars(month)}</td>
      {included !== null && <td class="number">{percent((projected ?? 0) / included)}</td>}
    </tr>
  );
}

function percent(share: number): string {
  return share > 0 && share < 0.01 ? '< 1 %' : `${Math.round(share * 100)} %`;
}
