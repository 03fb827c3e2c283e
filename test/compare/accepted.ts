import type { Finding } from './part.ts';

/** A difference from earlier releases that we accept. If a user could notice it, Upgrades has it. */
export interface Accepted {
  readonly part: string;
  /** The earlier releases, by the first seven digits of their commits. */
  readonly against: readonly string[];
  readonly figures: readonly string[];
  /** The facts of a program are its scenario, and the figure of the `earlier` and `later` release. */
  // biome-ignore lint/suspicious/noExplicitAny: each part has facts of its own
  when(facts: Readonly<Record<string, any>>): boolean;
  readonly reason: string;
}

export const ACCEPTED: readonly Accepted[] = [
  {
    part: 'programs',
    against: ['32497df'],
    figures: ['failed calls', 'slowest ms', 'requests', 'rows written', 'awake ms'],
    when: ({ workload, own, calls }) =>
      ['update', 'token-bucket', 'cart'].includes(workload) && own === 'client' && calls > 1,
    reason:
      'Calls of update() take turns only within one client. Turns that the clients of an isolate ' +
      'share make one request wait for another, which the platform may have ended.',
  },
];

export function acceptance(part: string, earlier: string, { figure, facts }: Finding) {
  return ACCEPTED.find(
    (row) =>
      row.part === part &&
      row.against.includes(earlier) &&
      row.figures.includes(figure) &&
      row.when(facts),
  );
}
