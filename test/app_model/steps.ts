import { setTimeout as sleep } from 'node:timers/promises';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { messageOf } from '../../src/shared/lib/error.ts';
import { restore, save, throughEtcdFormat } from '../support/testing/backups.ts';
import { App, type Mode, NAMES, PREFIX, QUOTA_BYTES } from './app.ts';
import { runBadDay } from './bad_day.ts';
import { alive, hasChanged, isSame, withKeys } from './model.ts';
import type { Product } from './product.ts';
import { checkBackups, checkCompaction } from './upkeep.ts';

type Step = (app: App) => Promise<unknown>;

/** Values repeat, so that some changes concern only a deadline or metadata. */
function draw(app: App) {
  const hours = app.pick([0, 0, 0.5, 1.5, 3.5, 200.5]);
  const ttl = hours > 0 ? Math.round(app.msUntil(hours) / 1_000) : undefined;
  const entry = { value: app.pick(['1', '2', '3']), expiresMs: ttl && Date.now() + ttl * 1_000 };
  return { name: app.pick(NAMES), ttl, entry, space: app.etcd.namespace(PREFIX) };
}

const WRITES: Record<string, Step> = {
  async put(app) {
    const { name, ttl, entry, space } = draw(app);
    app.view.set(name, entry);
    await space.put(name, entry.value, ttl ? { ttl } : {});
  },
  async putAll(app) {
    for (const _ of NAMES) await WRITES['kvPut']?.(app);
  },
  async kvPut(app) {
    const { name, ttl, entry, space } = draw(app);
    const metadata = app.pick([undefined, 'm', 'n']);
    app.view.set(name, { ...entry, metadata });
    await new app.product.EtcdKV(space).put(name, entry.value, {
      metadata,
      ...(ttl && { expirationTtl: ttl }),
    });
  },
  async keyvSet(app) {
    const { name, ttl, entry, space } = draw(app);
    app.view.set(name, entry);
    await new app.product.KeyvEdgetcd(space).set(name, entry.value, ttl && ttl * 1_000);
  },
  async incrementOnce(app) {
    const { name, ttl, entry, space } = draw(app);
    const { value, expiresMs } = app.view.get(name) ?? { ...entry, value: '0' };
    app.view.set(name, { value: `${Number(value) + 1}`, expiresMs });
    const options = { idempotencyKey: `${app.history.at(-1)?.revision}`, ...(ttl && { ttl }) };
    for (const _ of [1, 2]) await space.increment(name, 1, options);
  },
  async kvDelete(app) {
    const { name, space } = draw(app);
    app.view.delete(name);
    await new app.product.EtcdKV(space).delete(name);
  },
  async deletePrefix(app) {
    const { prefix, names } = drawRange(app);
    for (const name of names) app.view.delete(name);
    await app.etcd.delete().prefix(prefix);
  },
};

function drawRange(app: App) {
  const start = app.pick(['', '', 'a']);
  return { prefix: PREFIX + start, names: NAMES.filter((name) => name.startsWith(start)) };
}

async function passTime(app: App, hours = app.pick([1, 1, 2, 80])): Promise<void> {
  await app.pass(app.msUntil(hours));
  for (const name of app.copies.keys()) await app.checkCopy(name);
}

/** Makes a new cluster of a moment. @param make returns what its commands have reported */
async function copyOfPast(app: App, make: (to: string, revision: number) => Promise<string>) {
  const [past, name] = [app.pick(app.history), `copy-${app.copies.size}`];
  const errors = await make(name, past.revision);
  const seen = (await app.read(app.clientOf(name))).view;
  app.copies.set(name, app.allowing(past, past.view, seen, new Map(), errors));
  await app.checkCopy(name);
}

const EVENTS: Record<string, Step> = {
  passTime,
  restart: (app) => app.restart(),
  async changeLevel(app) {
    app.isDowngraded = !app.isDowngraded;
    // A member that has started at the new level begins its delay again at the announcement.
    const waitsAgain = app.isDowngraded && app.delayedUntilMs > 0 && !app.isInFirstDelay;
    if (waitsAgain) app.delayedUntilMs = Date.now() + app.msUntil(72.5);
    await app.site.hurry(
      app.root.maintenance.downgrade(app.isDowngraded ? 'ENABLE' : 'CANCEL', '3.4'),
    );
    await app.site.clock.advance(10_000);
    await app.site.hurry(app.root.increment('starts'));
  },
  async fillQuota(app) {
    const fill = async () => {
      for (let i = 0; i < 8; i++) await app.root.put('ballast', 'x'.repeat(QUOTA_BYTES / 6));
    };
    await app.site
      .hurry(fill())
      .catch((error) =>
        assert(error.code === app.product.Code.resourceExhausted, messageOf(error)),
      );
    await app.check();
    const { revision } = await app.site.hurry(app.root.delete().key('ballast'));
    await app.site.hurry(app.root.maintenance.compact(revision));
    await app.site.clock.advance(10_000);
    [app.history, app.mirrored] = [[], 0];
  },
  async restoreRevision(app) {
    const [past, { prefix, names }] = [app.pick(app.history), drawRange(app)];
    const { errors, code } = await app.command(`restore --prefix ${prefix} --rev ${past.revision}`);
    assert(code === 0, errors);
    app.view = app.allowing(
      past,
      withKeys(app.view, names, past.view),
      (await app.read()).view,
      app.view,
      errors,
    );
  },
  async undo(app) {
    const { history } = app;
    const [from = 0, to = 0] = [1, 2]
      .map(() => app.pick([...history.keys()].slice(-6)))
      .sort((a, b) => a - b);
    const [past, last] = [must(history[from], 'a moment'), must(history[to], 'a moment')];
    const { prefix, names } = drawRange(app);
    if (past.revision === last.revision || !app.product.hasUndo) return;
    const { errors } = await app.command(
      `undo ${past.revision + 1}..${last.revision} --prefix ${prefix}`,
    );
    const changed = names.filter((name) => hasChanged(name, history.slice(from, to + 1)));
    const reverted = changed.filter((name) => !hasChanged(name, history.slice(to)));
    const wanted = alive(past.view, Date.now());
    for (const name of changed.filter((each) => !reverted.includes(each))) {
      const isMoot = [last.view, app.view].some((view) => isSame(view.get(name), wanted.get(name)));
      assert(
        isMoot || errors.includes(`"${PREFIX}${name}"`) || errors.includes('did not record'),
        `undo lists ${name}`,
      );
    }
    app.view = app.allowing(
      past,
      withKeys(app.view, reverted, past.view),
      (await app.read()).view,
      app.view,
      errors,
    );
  },
  copyCluster: (app) =>
    copyOfPast(
      app,
      async (to, revision) =>
        (await app.command(`cluster copy source ${to} --revision ${revision}`, null)).errors,
    ),
  exportPast: (app) =>
    copyOfPast(app, async (to, revision) => {
      const { output, errors } = await app.command(`export --prefix ${PREFIX} --rev ${revision}`);
      await app.command('import --format export', to, output);
      return errors;
    }),
  async importAgain(app) {
    const { prefix, names } = drawRange(app);
    const { output } = await app.command(`export --prefix ${prefix}`);
    await app.command('import --format export', 'imported', output);
    const exported = names.filter((name) => app.view.has(name));
    app.copies.set(
      'imported',
      withKeys(app.copies.get('imported') ?? new Map(), exported, app.view),
    );
    await app.checkCopy('imported');
  },
  async mirror(app) {
    const [prefix, ended, target] = [utf8(PREFIX), new AbortController(), app.clientOf('standby')];
    if (app.mirrored === 0) await app.site.hurry(target.delete().all());
    // The mirror learns a revision only from an event.
    await app.site.hurry(app.etcd.put(`${PREFIX}mark`, ''));
    const { revision } = await app.etcd.delete().key(`${PREFIX}mark`);
    const plan = { source: app.etcd, target, prefix, targetPrefix: prefix, revision: app.mirrored };
    const mirror = new app.product.Mirror({ ...plan, txnOpsMax: 128, onPause() {} }, ended.signal);
    const running = mirror.run();
    while (mirror.revision < revision) await Promise.race([running, sleep(2)]);
    ended.abort();
    app.mirrored = revision + 1;
    app.copies.set('standby', new Map(app.view));
    await app.checkCopy('standby');
  },
  async backUpOrRestore(app) {
    const { site, root, backup } = app;
    if (backup === null) {
      await site.hurry(root.lease(1_800, { keepalive: false }).put('held', ''));
      await site.clock.advance(5_000);
      const own = await save(site, 'source');
      const chunks = app.pick([true, false]) ? own : throughEtcdFormat(own, app.product);
      app.backup = { chunks, view: new Map(app.view) };
      return;
    }
    await restore(site, backup.chunks, 'source');
    if (app.etcd !== root) await app.logIn();
    const lease = (await site.hurry(root.get('held').kv()))?.lease ?? 0n;
    const { TTL } = await site.hurry(root.call('/v3/lease/timetolive', { ID: lease }));
    assert(TTL > 1_500, `a restored lease of 1800 s has ${TTL} s`);
    // A cluster that has begun on the earlier release may wait for its features again.
    if (app.delayedUntilMs > 0) app.delayedUntilMs = Date.now() + app.msUntil(72.5);
    Object.assign(app, {
      view: new Map(backup.view),
      history: [],
      backup: null,
      mirrored: 0,
      isDowngraded: false,
    });
  },
};

const STEPS = 36;

/**
 * Runs the program of a seed through the client, the adapters and the command line. Its steps are
 * writes, time, restarts, a full quota, level changes, undo, restore, export, import, mirrors,
 * copies and backups in both formats, some as a limited user. The source and every copy must read
 * as the plain maps of model.ts predict.
 *
 * The program runs twice: on one member that never sleeps, and on one or three that are evicted
 * after every step, or lose their leader. Keys and events must agree. At the end, both must compact
 * and save a backup without a request. The seed's bad day follows.
 * @returns its first fault, or null
 */
export async function runProgram(product: Product, seed: number): Promise<string | null> {
  const seen: string[][] = [];
  for (const mode of ['awake', 'sleeping'] satisfies Mode[]) {
    const app = new App(product, seed, mode);
    const fault = await run(app, seen[0] ?? app.seen);
    if (fault !== null) return `seed ${seed}, ${mode}, ${fault}`;
    seen.push(app.seen);
  }
  return product.hasUndo ? runBadDay(product, seed) : null;
}

/** @param awake what the app must see @returns the fault, with the steps that led to it */
async function run(app: App, awake: readonly string[]): Promise<string | null> {
  await using site = app.site;
  const steps: string[] = [];
  try {
    await app.start();
    await app.check();
    while (steps.length < STEPS) {
      const kind = app.pick([WRITES, EVENTS]);
      const [name, step] = app.pick(Object.entries(kind));
      steps.push(name);
      await (kind === WRITES ? site.hurry(step(app)) : step(app));
      await app.check();
      const [is, should] = [app.seen.at(-1), awake[app.seen.length - 1]];
      assert(is === should, `the app sees ${is}, but in an awake cluster ${should}`);
      await app.rest();
    }
    await passTime(app, 4);
    await checkCompaction(app);
    await checkBackups(app);
    return null;
  } catch (error) {
    return `${steps.at(-1)}: ${messageOf(error)}\n  after ${steps.join(' ')}`;
  }
}
