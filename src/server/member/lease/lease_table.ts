/** The first number of rows. */
const ROWS_MIN = 64;
/** A slot of the hash table that holds no row. */
const EMPTY = 0xffff_ffff;

/** What the leader knows of a lease with a running TTL. */
export interface LeaseTiming {
  readonly generation: number;
  readonly ttlMs: number;
  readonly deadlineMs: number;
  /** Its expiry was proposed in this term, so it cannot be renewed. */
  readonly isExpiring: boolean;
}

/**
 * The leases with a running TTL, and the queue of their deadlines. A lease is a row of numbers in
 * typed arrays, 57 bytes: an object would take four times as much, and the garbage collector would
 * visit all of them.
 *
 * The queue is a binary heap by time. Renewal is the common case and changes only the deadline.
 * When a lease comes up before its deadline, it goes back into the heap with the new one. So a
 * lease moves about once per TTL, however often it is renewed.
 */
export class LeaseTable {
  #size = 0;
  #ids = new BigInt64Array(ROWS_MIN);
  #generations = new Float64Array(ROWS_MIN);
  #ttlsMs = new Float64Array(ROWS_MIN);
  #deadlinesMs = new Float64Array(ROWS_MIN);
  #areExpiring = new Uint8Array(ROWS_MIN);
  /** When each lease comes up; never after its deadline, unless its expiry is repeated. */
  #duesMs = new Float64Array(ROWS_MIN);
  /** The rows in the order of the heap, and the place of each row in it. */
  #heap = new Uint32Array(ROWS_MIN);
  #places = new Uint32Array(ROWS_MIN);
  /** The rows by the hash of their ids, with open addressing. Half of the slots stay free. */
  #slots = new Uint32Array(2 * ROWS_MIN).fill(EMPTY);

  get size(): number {
    return this.#size;
  }

  get(id: bigint): LeaseTiming | null {
    const row = this.#rowOf(id);
    if (row === EMPTY) return null;
    return {
      generation: this.#generations[row] as number,
      ttlMs: this.#ttlsMs[row] as number,
      deadlineMs: this.#deadlinesMs[row] as number,
      isExpiring: this.#areExpiring[row] === 1,
    };
  }

  /** The id must be new. */
  add(id: bigint, { generation, ttlMs, deadlineMs, isExpiring }: LeaseTiming): void {
    if (this.#size === this.#ids.length) this.#grow();
    const row = this.#size++;
    this.#ids[row] = id;
    this.#generations[row] = generation;
    this.#ttlsMs[row] = ttlMs;
    this.#deadlinesMs[row] = deadlineMs;
    this.#areExpiring[row] = isExpiring ? 1 : 0;
    this.#duesMs[row] = deadlineMs;
    this.#slots[this.#slotOf(id)] = row;
    this.#put(row, row);
    this.#rise(row);
  }

  delete(id: bigint): void {
    const slot = this.#slotOf(id);
    const row = this.#slots[slot] as number;
    if (row === EMPTY) return;
    this.#freeSlot(slot);
    const last = --this.#size;
    const place = this.#places[row] as number;
    const moved = this.#heap[last] as number;
    if (place !== last) {
      this.#put(place, moved);
      this.#rise(place);
      this.#sink(this.#places[moved] as number);
    }
    if (row !== last) this.#moveRow(last, row);
  }

  /** Sets what was unknown when the lease was added. */
  complete(id: bigint, generation: number, ttlMs: number): void {
    const row = this.#rowOf(id);
    this.#generations[row] = generation;
    this.#ttlsMs[row] = ttlMs;
  }

  /** A lease that exists has been renewed. */
  extend(id: bigint, deadlineMs: number): void {
    this.#deadlinesMs[this.#rowOf(id)] = deadlineMs;
  }

  /** Brings the deadline of a lease that exists forward. */
  shorten(id: bigint, deadlineMs: number): void {
    const row = this.#rowOf(id);
    this.#deadlinesMs[row] = deadlineMs;
    this.#duesMs[row] = Math.min(this.#duesMs[row] as number, deadlineMs);
    this.#rise(this.#places[row] as number);
  }

  /** The expiry of a lease that exists was proposed. */
  setExpiring(id: bigint): void {
    this.#areExpiring[this.#rowOf(id)] = 1;
  }

  /** Returns up to `countMax` leases whose deadline has passed. They come up again at `againMs`. */
  takeDue(nowMs: number, countMax: number, againMs: number): bigint[] {
    const due: bigint[] = [];
    while (this.#size > 0) {
      const row = this.#heap[0] as number;
      const deadlineMs = this.#deadlinesMs[row] as number;
      if (this.#dueAt(0) > nowMs || (deadlineMs <= nowMs && due.length >= countMax)) break;
      if (deadlineMs <= nowMs) due.push(this.#ids[row] as bigint);
      this.#duesMs[row] = deadlineMs <= nowMs ? againMs : deadlineMs;
      this.#sink(0);
    }
    return due;
  }

  *deadlines(): Iterable<readonly [id: bigint, deadlineMs: number]> {
    for (let row = 0; row < this.#size; row++) {
      yield [this.#ids[row] as bigint, this.#deadlinesMs[row] as number];
    }
  }

  /** The first deadline; infinite if there is no lease. */
  get nextDeadlineMs(): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (let row = 0; row < this.#size; row++) {
      nextMs = Math.min(nextMs, this.#deadlinesMs[row] as number);
    }
    return nextMs;
  }

  #rowOf(id: bigint): number {
    return this.#slots[this.#slotOf(id)] as number;
  }

  /** The slot of the lease, or the one that it would get. */
  #slotOf(id: bigint): number {
    const slots = this.#slots;
    for (let slot = this.#homeOf(id); ; slot = (slot + 1) & (slots.length - 1)) {
      const row = slots[slot] as number;
      if (row === EMPTY || this.#ids[row] === id) return slot;
    }
  }

  #homeOf(id: bigint): number {
    const bits = Number(BigInt.asIntN(32, id)) ^ Number(BigInt.asIntN(32, id >> 32n));
    const hash = Math.imul(bits, 0x9e37_79b1);
    return (hash ^ (hash >>> 16)) & (this.#slots.length - 1);
  }

  /** Frees the slot, and moves up the rows that were put after it for lack of their own slot. */
  #freeSlot(slot: number): void {
    const slots = this.#slots;
    const mask = slots.length - 1;
    let free = slot;
    for (let at = (free + 1) & mask; slots[at] !== EMPTY; at = (at + 1) & mask) {
      const row = slots[at] as number;
      const home = this.#homeOf(this.#ids[row] as bigint);
      if (((at - home) & mask) < ((at - free) & mask)) continue;
      slots[free] = row;
      free = at;
    }
    slots[free] = EMPTY;
  }

  #moveRow(from: number, to: number): void {
    this.#slots[this.#slotOf(this.#ids[from] as bigint)] = to;
    for (const column of this.#columns) column[to] = column[from] as never;
    this.#put(this.#places[from] as number, to);
  }

  get #columns() {
    return [
      ...[this.#ids, this.#generations, this.#ttlsMs, this.#deadlinesMs],
      ...[this.#areExpiring, this.#duesMs],
    ];
  }

  #grow(): void {
    this.#ids = doubled(this.#ids);
    this.#generations = doubled(this.#generations);
    this.#ttlsMs = doubled(this.#ttlsMs);
    this.#deadlinesMs = doubled(this.#deadlinesMs);
    this.#areExpiring = doubled(this.#areExpiring);
    this.#duesMs = doubled(this.#duesMs);
    this.#heap = doubled(this.#heap);
    this.#places = doubled(this.#places);
    this.#slots = doubled(this.#slots).fill(EMPTY);
    for (let row = 0; row < this.#size; row++) {
      this.#slots[this.#slotOf(this.#ids[row] as bigint)] = row;
    }
  }

  #put(place: number, row: number): void {
    this.#heap[place] = row;
    this.#places[row] = place;
  }

  #rise(from: number): void {
    for (let at = from; at > 0; ) {
      const above = (at - 1) >>> 1;
      if (this.#dueAt(above) <= this.#dueAt(at)) return;
      this.#swap(above, at);
      at = above;
    }
  }

  #sink(from: number): void {
    for (let at = from; ; ) {
      const left = 2 * at + 1;
      const below = this.#dueAt(left + 1) < this.#dueAt(left) ? left + 1 : left;
      if (this.#dueAt(below) >= this.#dueAt(at)) return;
      this.#swap(below, at);
      at = below;
    }
  }

  #swap(a: number, b: number): void {
    const row = this.#heap[a] as number;
    this.#put(a, this.#heap[b] as number);
    this.#put(b, row);
  }

  #dueAt(place: number): number {
    if (place >= this.#size) return Number.POSITIVE_INFINITY;
    return this.#duesMs[this.#heap[place] as number] as number;
  }
}

type Column = BigInt64Array | Float64Array | Uint32Array | Uint8Array;

function doubled<T extends Column>(column: T): T {
  const next = new (column.constructor as new (length: number) => T)(2 * column.length);
  next.set(column as never);
  return next;
}
