import { keysWith } from '../../src/browse/keys.ts';
import type { Etcd } from '../../src/client/index.ts';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { textOf, utf8 } from '../../src/shared/lib/bytes.ts';
import { intBetween, type Prng, seededPrng } from '../../src/shared/lib/prng.ts';
import type { Backup } from '../support/testing/backups.ts';
import { OPERATOR_TOKEN, Site } from '../support/testing/site.ts';
import { alive, compare, type Entry, isSame, type Moment, type View, withKeys } from './model.ts';
import type { Product } from './product.ts';

export const PREFIX = 'app/';
export const NAMES = ['a', 'ab', 'a/é', 'b', 'c'];
export const HOUR_MS = 3_600_000;
export const QUOTA_BYTES = 400_000;

/** Long enough for a sleep and an eviction. The rests of a program take less than half an hour. */
const REST_MS = 20_000;

/** One member that never sleeps is the reference for a cluster that sleeps after every step. */
export type Mode = 'awake' | 'sleeping';

/** An app in a named cluster, its copies, and what the model expects of each. */
export class App {
  readonly product: Product;
  readonly site: Site;
  readonly root: Etcd;
  /** In some programs it has a user with the right to the prefix alone. */
  etcd: Etcd;
  view = new Map<string, Entry>();
  history: Moment[] = [];
  readonly copies = new Map<string, View>();
  backup: { readonly chunks: Backup; readonly view: View } | null = null;
  /** The revision of the source from which the mirror continues. */
  mirrored = 0;
  isDowngraded = false;
  /** The end of the delay after an upgrade. */
  delayedUntilMs = 0;
  /** Versions that were written without the features of the release. */
  readonly #unrecorded = new Set<number>();
  /** The keys and the events after each step, without what depends on timing. */
  readonly seen: string[] = [];
  readonly #mode: Mode;
  readonly #prng: Prng;
  /** Apart, so that both modes run the same program. */
  readonly #faults: Prng;
  #members: 1 | 3 = 1;
  readonly #startMs: number;
  #token = OPERATOR_TOKEN;

  constructor(product: Product, seed: number, mode: Mode) {
    this.#mode = mode;
    this.#faults = seededPrng(seed + 1);
    this.product = product;
    this.#prng = seededPrng(seed);
    const isUpgrade = this.pick([true, false, false, false]);
    this.site = new Site(isUpgrade ? product[mode].earlier : product[mode].release, 1, {
      ...(mode === 'awake' && { EDGETCD_QUIESCE_AFTER: '0' }),
      ETCD_AUTO_COMPACTION_RETENTION: '0',
      ETCD_QUOTA_BACKEND_BYTES: `${QUOTA_BYTES}`,
      ETCD_AUTH_TOKEN_TTL: '9000000',
    });
    this.#startMs = Date.now();
    if (isUpgrade) this.delayedUntilMs = this.#startMs + 72.5 * HOUR_MS;
    this.root = this.clientOf('source');
    this.etcd = this.root;
  }

  async start(): Promise<void> {
    const { site, root } = this;
    const { clusters } = this.clientOf();
    if (this.pick([true, false])) await site.hurry(clusters.create('other'));
    const members = this.pick([1, 1, 3, 3] as const);
    if (this.#mode === 'sleeping') this.#members = members;
    await site.hurry(clusters.create('source', { members: this.#members }));
    await site.hurry(root.increment('starts'));
    if (this.delayedUntilMs > 0) await this.restart();
    if (this.pick([true, true, false])) return;
    for (const name of ['root', 'app']) {
      await root.call('/v3/auth/role/add', { name });
      await root.call('/v3/auth/user/add', { name, password: name });
      await root.call('/v3/auth/user/grant', { user: name, role: name });
    }
    const perm = { permType: 'READWRITE', ...keysWith(utf8(PREFIX)) } as const;
    await root.call('/v3/auth/role/grant', { name: 'app', perm });
    await root.call('/v3/auth/enable', {});
    await this.logIn();
  }

  async logIn(): Promise<void> {
    const login = this.root.call('/v3/auth/authenticate', { name: 'app', password: 'app' });
    this.#token = (await this.site.hurry(login)).token;
    this.etcd = this.clientOf('source', this.#token);
  }

  async restart(variables: Readonly<Record<string, string>> = {}): Promise<void> {
    this.site.deploy(this.product[this.#mode].release, variables);
    await this.site.hurry(this.root.put('restarted', ''));
  }

  /** Days of ticks would take minutes, so an awake member gets only a hundred of them. */
  async pass(ms: number): Promise<void> {
    const { clock } = this.site;
    const { lateMsMax } = clock;
    if (this.#mode === 'awake') clock.lateMsMax = Math.floor(ms / 100);
    await clock.advance(ms);
    clock.lateMsMax = lateMsMax;
  }

  /** The members are evicted, and the leader may be lost. */
  async rest(): Promise<void> {
    const { site, root } = this;
    if (this.#members === 1 || this.#faults.next() < 0.5) return site.clock.advance(REST_MS);
    await site.loseLeader(root, REST_MS, 'clusters/source/');
  }

  pick<T>(all: readonly T[]): T {
    return all[intBetween(this.#prng, 0, all.length - 1)] as T;
  }

  /** Steps run just after a full hour, and deadlines are in the middle of one. */
  msUntil(hours: number): number {
    return hours * HOUR_MS - ((Date.now() - this.#startMs) % HOUR_MS);
  }

  clientOf(cluster?: string, token = OPERATOR_TOKEN): Etcd {
    return this.site.client({ ...(cluster && { cluster }), auth: { token } }, this.product.Etcd);
  }

  /** @throws Error unless the command succeeds, or only skips keys */
  async command(line: string, cluster: string | null = 'source', input = '') {
    const token = cluster === 'source' ? this.#token : OPERATOR_TOKEN;
    const flags = `--endpoints ${await this.site.url()} --command-timeout 60s --token ${token}`;
    const ran = await this.product.command(
      `${line} ${flags}${cluster ? ` --cluster ${cluster}` : ''}`,
      input,
    );
    assert(ran.code === 0 || ran.code === 11, `${line}: ${ran.errors}`);
    return ran;
  }

  /** All keys, as the adapter and the client show them. */
  async read(etcd = this.etcd): Promise<Moment> {
    const space = etcd.namespace(PREFIX);
    const { keys } = await this.site.hurry(new this.product.EtcdKV(space).list());
    const { kvs, header } = await this.site.hurry(
      etcd.call('/v3/kv/range', keysWith(utf8(PREFIX))),
    );
    const stored = (name: string) =>
      must(
        kvs.find(({ key }) => textOf(key) === PREFIX + name),
        `the client sees ${name}`,
      );
    const entries = keys.map(({ name, metadata, expiration }): [string, Entry] => [
      name,
      { value: textOf(stored(name).value), metadata, expiresMs: expiration && expiration * 1_000 },
    ]);
    const versions = new Map(keys.map(({ name }) => [name, stored(name).modRevision]));
    return { revision: header?.revision ?? 0, view: new Map(entries), versions };
  }

  /** Compares the source with the model after a step. */
  async check(): Promise<void> {
    this.view = alive(this.view, Date.now());
    const moment = await this.read();
    compare('the source', moment.view, this.view);
    const last = this.history.at(-1)?.revision ?? Infinity;
    for (const revision of moment.versions.values()) {
      if (revision > last && this.#isHeld) this.#unrecorded.add(revision);
    }
    this.history.push({ ...moment, view: new Map(this.view) });
    const keys = [...moment.view].map(([name, entry]) => [name, entry.value, entry.metadata]);
    const events = moment.revision > last ? await this.#events(last + 1, moment.revision) : [];
    this.seen.push(JSON.stringify({ keys, events }));
  }

  /** By key, because one sweep may delete keys that an awake member deletes in turn. */
  async #events(from: number, to: number): Promise<string[]> {
    const all = { key: 'AA==', range_end: 'AA==', start_revision: from };
    const init = {
      method: 'POST',
      headers: { authorization: OPERATOR_TOKEN },
      body: JSON.stringify({ create_request: all }),
    };
    const response = await this.site.hurry(
      this.site.binding.fetch('http://etcd/clusters/source/v3/watch', init),
    );
    const reader = must(response.body, 'a stream').getReader();
    let text = '';
    while (!(text.endsWith('\n') && text.includes(`"mod_revision":"${to}"`))) {
      text += textOf(must((await this.site.hurry(reader.read())).value, `events after ${text}`));
    }
    await reader.cancel();
    const events = text
      .split('\n')
      .flatMap((line) => (line.trim() && JSON.parse(line).result.events) || []);
    return NAMES.flatMap((name) =>
      events
        .filter(({ kv }) => `${Buffer.from(kv.key, 'base64')}` === PREFIX + name)
        .map(({ type = 'PUT', kv }) => `${type} ${name} ${atob(kv.value ?? '')}`),
    );
  }

  async checkCopy(name: string): Promise<void> {
    const expected = alive(must(this.copies.get(name), 'the copy exists'), Date.now());
    compare(name, (await this.read(this.clientOf(name))).view, expected);
  }

  /**
   * What a copy of the past must have. A key whose deadline is not recorded may differ, if the
   * command has counted it, and has not made it permanent.
   * @param before what the destination had
   */
  allowing(
    past: Moment,
    exact: View,
    seen: View,
    before: View,
    errors: string,
  ): Map<string, Entry> {
    const excused = [...past.view].filter(([name, { expiresMs }]) => {
      const isUnknown = this.#isHeld || this.#unrecorded.has(past.versions.get(name) ?? 0);
      const entry = seen.get(name);
      const isSafe = !entry || entry.expiresMs || isSame(entry, before.get(name));
      return expiresMs && isUnknown && isSafe && /note: \d+ key.* did not record/.test(errors);
    });
    return withKeys(
      exact,
      excused.map(([name]) => name),
      seen,
    );
  }

  get isInFirstDelay(): boolean {
    return Date.now() < this.#startMs + 72 * HOUR_MS;
  }

  get #isHeld(): boolean {
    return this.isDowngraded || Date.now() < this.delayedUntilMs;
  }
}
