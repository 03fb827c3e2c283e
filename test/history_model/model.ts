import { assert, must } from '../../src/shared/lib/assert.ts';
import { messageOf } from '../../src/shared/lib/error.ts';
import { intBetween, type Prng, seededPrng } from '../../src/shared/lib/prng.ts';
import { Account, RECORD, type Releases, type Version } from './account.ts';

/**
 * An owner changes the members of a cluster, its list and its release, while objects lose their
 * databases and the record stalls. Visitors count:
 *
 * - While any member has the data, each count is higher than the last, and no object serves less,
 *   so no object has founded another cluster (M7).
 * - While a majority has it, visits succeed.
 * - A restore ends each run, whatever is lost by then.
 */

const STEPS = 8;
const VISIT_ATTEMPTS = 5;
const NAMES = ['m1', 'm2', 'm3', 'default', 'paris', 'oslo', 'rome'];
const FIRST_LISTS = [['m1'], ['m1'], ['m1', 'm2', 'm3'], ['default'], ['paris', 'oslo', 'rome']];
const VERSIONS: readonly Version[] = ['checkout', '0.5.0', '0.4.0'];

/** @returns the fault with the steps that have led to it, or null */
export async function runHistory(releases: Releases, seed: number): Promise<string | null> {
  const prng = seededPrng(seed);
  const [version, list] = [pick(prng, ['checkout', ...VERSIONS]), pick(prng, FIRST_LISTS)];
  await using account = await Account.open(releases, version, list);
  const program = new Program(account, prng, list);
  try {
    await program.run();
    return null;
  } catch (error) {
    return [`seed ${seed}: ${messageOf(error)}`, ...program.log].join('\n  ');
  }
}

function pick<const T>(prng: Prng, choices: readonly T[]): T {
  return must(choices[intBetween(prng, 0, choices.length - 1)], 'a choice');
}

class Program {
  readonly log: string[] = [];
  readonly #account: Account;
  readonly #prng: Prng;
  #list: readonly string[];
  #members: readonly string[];
  /** All objects that have been listed or members. */
  readonly #objects: Set<string>;
  /** The members without a database. */
  readonly #lost = new Set<string>();
  /** All objects that have ever lost theirs. */
  readonly #emptied = new Set<string>();
  #count = 0;
  #isStalled = false;
  /** The checkout has served since an earlier release changed the members. */
  #isOnRecord = false;
  /** The record has lost its database since the last change of members. */
  #isRecordLost = false;
  /** A visitor has found the members by this list, and no object has lost its database since. */
  #isWayKnown = false;

  constructor(account: Account, prng: Prng, list: readonly string[]) {
    this.#account = account;
    this.#prng = prng;
    this.#list = list;
    this.#members = list;
    this.#objects = new Set(list);
  }

  async run(): Promise<void> {
    this.log.push(`deploy ${this.#account.version} with ${this.#list}`);
    await this.#visit();
    for (let step = 0; step < STEPS; step++) {
      await pick(this.#prng, this.#steps)();
      if (this.#oneIn(3)) await this.#sleep();
      if (!this.#oneIn(4)) await this.#visit();
    }
    await this.#end();
  }

  /** What the owner and the platform may do now. */
  get #steps(): readonly (() => Promise<void> | void)[] {
    const { length } = this.#members;
    const isSound = this.#lost.size === 0 && !this.#isStalled && this.#hasWay;
    const mayChange = this.#isCheckout ? !this.#isStalled : isSound;
    const weights: [number | false, () => Promise<void> | void][] = [
      [mayChange && this.#lost.size === 0 && length < 4 && 6 - length, () => this.#grow()],
      [mayChange && length > 1 && 1 + 2 * this.#lost.size, () => this.#shrink()],
      [mayChange && this.#lost.size > 0 && 2, () => this.#replace()],
      [isSound && length < 4 && 1, () => this.#move()],
      [this.#isCheckout && this.#isOnRecord && 2, () => this.#rename()],
      [this.#losable.length > 0 && 4, () => this.#lose(pick(this.#prng, this.#losable))],
      [this.#isCheckout && this.#oneIn(3) && 1, () => this.#loseRecord()],
      [this.#isStalled ? 3 : 1, () => this.#toggleStall()],
      [!this.#isCheckout && 3, () => this.#deploy('checkout')],
      [this.#isOnRecord && 2, () => this.#deploy(pick(this.#prng, VERSIONS.slice(1)))],
    ];
    return weights.flatMap(([weight, step]) => Array.from({ length: weight || 0 }, () => step));
  }

  get #isCheckout(): boolean {
    return this.#account.version === 'checkout';
  }

  get #holders(): readonly string[] {
    return this.#members.filter((name) => !this.#lost.has(name));
  }

  /** Whether the record or the list leads to these members. Nothing else can. */
  #areFindable(members: readonly string[]): boolean {
    return this.#isOnRecord || (this.#isCheckout && members.some((it) => this.#list.includes(it)));
  }

  /** The objects without whose databases a majority remains. */
  get #losable(): readonly string[] {
    return [...this.#objects].filter((name) => {
      const left = this.#holders.filter((it) => it !== name);
      return 2 * left.length > this.#members.length && this.#areFindable(left);
    });
  }

  #oneIn(count: number): boolean {
    return intBetween(this.#prng, 1, count) === 1;
  }

  async #grow(): Promise<void> {
    for (let count = this.#members.length === 1 && !this.#oneIn(4) ? 2 : 1; count > 0; count--) {
      const free = NAMES.filter((name) => !this.#members.includes(name));
      await this.#change('add', pick(this.#prng, free.slice(0, 3)));
    }
  }

  #shrink(): Promise<void> {
    return this.#change(
      'remove',
      pick(this.#prng, this.#lost.size > 0 ? [...this.#lost] : this.#members),
    );
  }

  async #replace(): Promise<void> {
    const name = pick(this.#prng, [...this.#lost]);
    await this.#change('remove', name);
    if (this.#lost.size === 0) await this.#change('add', name);
  }

  async #change(change: 'add' | 'remove', name: string): Promise<void> {
    this.log.push(`${change} ${name}`);
    await this.#account[change](name);
    this.#lost.delete(name);
    await this.#changed();
  }

  async #move(): Promise<void> {
    const line = `move ${pick(this.#prng, ['oc', 'weur'])} --force`;
    this.log.push(line);
    const { code, text } = await this.#account.type(line);
    assert(code === 0, text);
    await this.#changed();
  }

  async #changed(): Promise<void> {
    this.#members = [...(await this.#account.members()).keys()].sort();
    for (const name of this.#members) this.#objects.add(name);
    if (this.#isCheckout) this.#isRecordLost = false;
    this.#isOnRecord = this.#isCheckout;
    if (this.#account.version === '0.4.0' || this.#oneIn(3)) this.#deploy(undefined, this.#members);
  }

  #rename(): void {
    const names = NAMES.filter(() => this.#oneIn(3));
    this.#deploy(undefined, names.length > 0 ? names : this.#members);
  }

  /** Release 0.4.0 needs the actual members in its list. */
  #deploy(
    version = this.#account.version,
    list = version === '0.4.0' ? this.#members : this.#list,
  ) {
    this.log.push(`deploy ${version} with ${list}`);
    this.#isWayKnown &&= list === this.#list && version === this.#account.version;
    this.#list = list;
    for (const name of list) this.#objects.add(name);
    this.#account.deploy(version, list);
  }

  async #lose(name: string): Promise<void> {
    this.log.push(`${name} loses its database`);
    this.#account.loseDatabase(name);
    this.#emptied.add(name);
    if (this.#members.includes(name)) this.#lost.add(name);
    this.#isWayKnown = false;
    if (this.#oneIn(2)) this.#deploy();
    await this.#checkAt(name);
  }

  #loseRecord(): void {
    this.#deploy(undefined, this.#members);
    this.log.push('the record loses its database');
    this.#account.loseDatabase(RECORD);
    [this.#isOnRecord, this.#isRecordLost] = [false, true];
  }

  #toggleStall(): void {
    this.#isStalled = !this.#isStalled;
    this.log.push(this.#isStalled ? 'the record stalls' : 'the record responds');
    this.#account[this.#isStalled ? 'stall' : 'resume'](RECORD);
  }

  async #sleep(): Promise<void> {
    this.log.push('sleep');
    await this.#account.world.clock.advance(16_000);
  }

  /** @param mustServe by default, if the visitor can find the members */
  async #visit(mustServe = this.#mustServe): Promise<void> {
    for (let attempt = 1; attempt <= (mustServe ? VISIT_ATTEMPTS : 1); attempt++) {
      const count = await this.#account.visit();
      this.log.push(`visit: ${count}`);
      if (typeof count === 'string') {
        await this.#account.world.clock.advance(1_000);
        continue;
      }
      assert(count > this.#count, `the count has gone from ${this.#count} to ${count}`);
      this.#count = count;
      if (!this.#isCheckout || this.#isStalled) return;
      this.#isWayKnown = true;
      this.#isOnRecord = !this.#isRecordLost;
      return;
    }
    assert(!mustServe, 'a majority has the data, but no visit succeeds');
  }

  get #isListed(): boolean {
    return this.#holders.some((name) => this.#list.includes(name));
  }

  /** An earlier release finds unlisted members only by the rows of the listed objects. */
  get #hasWay(): boolean {
    return this.#isCheckout || this.#isListed || !this.#list.some((it) => this.#emptied.has(it));
  }

  get #mustServe(): boolean {
    if (!this.#isCheckout) return this.#lost.size === 0 && !this.#isStalled && this.#hasWay;
    return !this.#isStalled || this.#isWayKnown || this.#isListed;
  }

  async #checkAt(name: string): Promise<void> {
    const count = (await this.#account.countAt(name)) ?? this.#count;
    assert(count >= this.#count, `${name} serves a second history: ${count}, not ${this.#count}`);
  }

  async #end(): Promise<void> {
    const account = this.#account;
    if (this.#isStalled) this.#toggleStall();
    this.#deploy('checkout');
    await this.#visit();
    for (const name of this.#objects) await this.#checkAt(name);
    const { split, found } = await account.objects();
    const isOne =
      !split && found.every(({ members }) => members.some((it) => this.#members.includes(it)));
    assert(isOne, `doctor sees another history: ${JSON.stringify(split ?? found)}`);
    const saved = await account.type('snapshot last.db');
    assert(saved.code === 0, saved.text);

    const survivor = pick(this.#prng, this.#holders);
    const others = [...this.#objects].filter((name) => name !== survivor && !this.#oneIn(4));
    if (this.#areFindable([survivor])) {
      this.log.push(`${others} lose their databases`);
      for (const name of others) account.loseDatabase(name);
      this.#deploy();
      for (const name of others) await this.#checkAt(name);
      if (this.#oneIn(4)) {
        this.log.push(`${survivor} loses its database`);
        account.loseDatabase(survivor);
      }
    }
    this.log.push('restore');
    const restored = await account.type('restore --in-place --snapshot last.db --overwrite');
    assert(restored.code === 0, restored.text);
    this.#deploy();
    await this.#visit(true);
  }
}
