import { describe, expect, it, onTestFinished } from 'vitest';
import { runHere } from '../support/cli/run.ts';
import { sped } from '../support/testing/backups.ts';
import { OPERATOR_TOKEN, releaseOf, Site } from '../support/testing/site.ts';

/** What `edgetcd cost` says about stores of each age. A command takes some time, too. */

const release = await releaseOf();
const MINUTE = 60_000;

class Store extends Site {
  constructor(variables = {}) {
    super(release, 1, variables);
    onTestFinished(() => this[Symbol.asyncDispose]());
  }

  async cost(...flags: string[]): Promise<string> {
    const args = ['cost', '--endpoints', await this.url(), ...flags];
    const environment = { EDGETCD_OPERATOR_TOKEN: OPERATOR_TOKEN };
    const { code, output, errors } = await sped(this, runHere(args, { environment }));
    expect([code, errors]).toEqual([0, '']);
    return output;
  }

  async json(...flags: string[]) {
    return JSON.parse(await this.cost('-w', 'json', ...flags));
  }

  /** Renews a lease with a TTL of 10 s, as a server does. */
  async serve(ms: number, base = ''): Promise<void> {
    const call = async (method: string, request: object) => {
      const init = { method: 'POST', body: JSON.stringify(request) };
      const response = await this.binding.fetch(`http://etcd${base}/v3/lease/${method}`, init);
      expect(await response.text()).toContain('"TTL":"10"');
    };
    await this.hurry(call('grant', { ID: 1, TTL: 10 }));
    for (let passedMs = 0; passedMs < ms; passedMs += 3_000) {
      await this.clock.advance(3_000);
      await this.hurry(call('keepalive', { ID: 1 }));
    }
  }
}

const NEVER_SLEEPS = { EDGETCD_QUIESCE_AFTER: '0' };
const hoursAwake = (text: string) => Number(/([\d.]+) of 28.2 hours awake/.exec(text)?.[1]);

interface Figures {
  readonly measured: { readonly seconds: number };
  readonly free_plan_day: { readonly rows_written: { readonly used: number } };
}

/** The rows that were written in the measured time. */
const rowsOf = ({ measured, free_plan_day }: Figures): number =>
  (free_plan_day.rows_written.used * measured.seconds) / 86_400;

describe('a store that is younger than an hour', () => {
  it('has the rate of its own time, with the minute that is not saved yet', async () => {
    const store = new Store(NEVER_SLEEPS);
    await store.serve(100_000);
    const text = await store.cost();
    expect(text).toMatch(/^a month like the last \d+ (seconds|minutes) /m);
    expect(text).toContain('younger than an hour');
    expect(hoursAwake(text)).toBeCloseTo(24, 0);
  });

  it('keeps the meaning of the earlier fields in JSON', async () => {
    const store = new Store(NEVER_SLEEPS);
    await store.serve(2 * MINUTE);
    const { month, measured, free_plan_day } = await store.json();
    // `month` spreads the same usage over a window of 60 to 70 minutes.
    const windowMinutes = ((measured.month / month) * measured.seconds) / 60;
    expect(Math.abs(windowMinutes - 65)).toBeLessThan(5.5);
    expect(free_plan_day.duration).toMatchObject({ limit: 13_000, remedy: null });
  });

  it('counts its sleep as measured, also after an eviction', async () => {
    const store = new Store();
    await store.serve(2 * MINUTE);
    const busy = await store.json();
    await store.clock.advance(18 * MINUTE);
    store.deploy(release);
    const idle = await store.json();
    expect(idle.measured.seconds).toBeGreaterThan(20 * 60);
    expect(Math.abs(rowsOf(idle) / rowsOf(busy) - 1)).toBeLessThan(0.2);
  });

  it('is as old as its oldest named cluster, if nobody uses the default one', async () => {
    const store = new Store();
    await store.serve(3 * MINUTE, '/clusters/room');
    const [all, room] = [await store.json(), await store.json('--cluster', 'room')];
    expect(all.measured.seconds).toBeGreaterThan(179);
    expect(Math.abs(rowsOf(all) / rowsOf(room) - 1)).toBeLessThan(0.2);
  });
});

it('an older store has its last hour, and names its young named clusters', async () => {
  const store = new Store();
  await store.hurry(store.client().put('a', '1'));
  await store.clock.advance(120 * MINUTE);
  expect(await store.cost()).toMatch(/^a month like the last hour {3}\$(?!.*younger)/ms);
  await store.hurry(store.client().cluster('room').put('a', '1'));
  expect(await store.cost()).toContain('Named clusters that are younger than an hour (1)');
  const { month, measured } = await store.json();
  expect(measured.month).toBeCloseTo(month, 9);
});

it.each([
  ['names the remedy', {}, [expect.stringMatching(/100,000 rows written: .*QUIESCE_AFTER=0/)]],
  ['fits the Free plan with that remedy', NEVER_SLEEPS, []],
])('beside a renewed lease, one member %s', async (_, variables, over) => {
  const store = new Store(variables);
  await store.serve(5 * MINUTE);
  const text = await store.cost();
  expect(text.split('\n').filter((line) => line.startsWith('  over'))).toEqual(over);
});

it("compares the Worker's requests, and says what it cannot count", async () => {
  const store = new Store(NEVER_SLEEPS);
  const get = async (key_utf8: number) => {
    const init = { method: 'POST', body: JSON.stringify({ key_utf8: `${key_utf8}` }) };
    await (await store.binding.fetch('http://etcd/v3/kv/range', init)).text();
  };
  for (let i = 0; i < 200; i++) await store.hurry(get(i));
  await store.clock.advance(2 * MINUTE);
  const text = await store.cost();
  expect(text).toMatch(/^ {2}over {2}[\d,]+ of 100,000 requests of the Worker, at least: /m);
  expect(text).toMatch(/^ {2}note {2}Not counted: .* reads from its cache/m);
  const { free_plan_day, free_plan_note } = await store.json();
  expect(free_plan_day.worker.used).toBeGreaterThan(free_plan_day.worker.limit);
  expect(text).toContain(free_plan_note);
});

it('says that the measured time is unknown, if the metrics are those of 0.10.0', async () => {
  const store = new Store();
  await store.hurry(store.client().put('a', '1'));
  await store.url({
    fetch: async (url, init) => {
      const response = await store.binding.fetch(url, init);
      const text = (await response.text()).replace(/^edgetcd_deployment_\w+_seconds .*/gm, '');
      return new Response(text, { status: response.status });
    },
  });
  expect(await store.cost()).toMatch(/measured time is unknown.*too low/);
  expect((await store.json()).measured).toBeNull();
});
