import type { MemberCost } from '../../browse/cost.ts';

/** Something that keeps members awake. */
export interface Cause {
  readonly reason: string;
  /** At all members together. */
  readonly count: number;
  readonly members: readonly string[];
}

/** What keeps a cluster awake, the cause at most members first. */
export function causesOf(members: readonly MemberCost[]): Cause[] {
  const causes = new Map<string, Cause>();
  for (const { name, reasons } of members) {
    for (const { reason, count } of reasons) {
      const known = causes.get(reason) ?? { reason, count: 0, members: [] };
      causes.set(reason, {
        reason,
        count: known.count + count,
        members: [...known.members, name],
      });
    }
  }
  return [...causes.values()].sort((a, b) => b.members.length - a.members.length);
}

/** An amount as a reader needs it: parts of a cent matter to nobody. */
export function dollars(amount: number): string {
  return amount > 0 && amount < 0.005 ? '< $0.01' : `$${amount.toFixed(2)}`;
}
