import type { Link } from './plan.ts';

/** Finds the keys that revisions have changed together, such as the accounts of a transfer. */
export class Links {
  /** For each revision that has changed several keys, how many. */
  readonly keyCounts = new Map<number, number>();
  readonly #revisions = new Map<string, number[]>();
  /** A union-find forest of these revisions. A root has no entry, and names its group. */
  readonly #parents = new Map<number, number>();
  /** The first change of the revision that is being read. */
  #first = { name: '', revision: 0 };

  /** The changes of one revision must follow each other. */
  add(name: string, revision: number): void {
    if (revision !== this.#first.revision) this.#first = { name, revision };
    if (name === this.#first.name) return;
    this.#tie(this.#first.name, revision);
    this.#tie(name, revision);
  }

  of(name: string): Link | undefined {
    const revisions = this.#revisions.get(name);
    return revisions && { group: this.#rootOf(revisions[0] as number), revisions };
  }

  /** Moves the keys of each group to the first of them. */
  gathered<T>(all: readonly T[], nameOf: (each: T) => string): T[] {
    const groups = new Map<number, T[]>();
    const order: T[][] = [];
    for (const each of all) {
      const link = this.of(nameOf(each));
      const members = (link && groups.get(link.group)) ?? [];
      if (members.push(each) === 1) order.push(members);
      if (link) groups.set(link.group, members);
    }
    return order.flat();
  }

  #tie(name: string, revision: number): void {
    const revisions = this.#revisions.get(name);
    if (revisions?.at(-1) === revision) return;
    this.keyCounts.set(revision, (this.keyCounts.get(revision) ?? 0) + 1);
    if (revisions === undefined) return void this.#revisions.set(name, [revision]);
    revisions.push(revision);
    const [root, other] = [this.#rootOf(revisions[0] as number), this.#rootOf(revision)];
    if (root !== other) this.#parents.set(other, root);
  }

  #rootOf(revision: number): number {
    const path: number[] = [];
    let root = revision;
    for (; this.#parents.has(root); root = this.#parents.get(root) as number) path.push(root);
    for (const each of path) this.#parents.set(each, root);
    return root;
  }
}
