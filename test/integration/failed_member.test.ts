import { describe, expect, it, onTestFinished } from 'vitest';
import { runHere } from '../support/cli/run.ts';
import { OPERATOR_TOKEN, releaseOf, Site } from '../support/testing/site.ts';
import { founded, run, STALL_MS } from '../support/testing/stalls.ts';

/** Two of three members serve all calls, so only the monitoring shows that one has failed. */

const PASSWORD = 'the-password-of-root';
const SECRET = 'the-secret-of-the-scraper-0123456789';
const CLOSED = {
  ETCD_ROOT_PASSWORD: PASSWORD,
  ALLOW_NONE_AUTHENTICATION: '',
  EDGETCD_CLUSTERS: 'on',
  EDGETCD_METRICS_TOKEN: SECRET,
};
/** Prometheus gives up after this time. */
const SCRAPE_MS = 10_000;

describe.each(['the secret', "root's token"])('/metrics with %s', (credential) => {
  it.each(['m1', 'm2'])('comes from another member while %s is silent', (member) =>
    run({ variables: CLOSED }, async (slow) => {
      const { etcd } = await founded(slow, { auth: { username: 'root', password: PASSWORD } });
      const login = await etcd.call('/v3/auth/authenticate', { name: 'root', password: PASSWORD });
      const token = credential === 'the secret' ? SECRET : login.token;
      slow.stall(member, STALL_MS);
      await etcd.put('key', 'stalls');
      slow.forget();
      for (const _ of ['a new gateway', 'the same gateway']) {
        const startMs = Date.now();
        const headers = { authorization: `Bearer ${token}` };
        const text = await (
          await slow.site.binding.fetch('http://etcd/metrics', { headers })
        ).text();
        expect(Date.now() - startMs).toBeLessThan(SCRAPE_MS);
        expect(text).toContain('edgetcd_member_awake{member="m3"}');
        expect(text).not.toContain(`edgetcd_member_awake{member="${member}"}`);
      }
    }),
  );
});

describe('doctor', async () => {
  const release = await releaseOf();

  /** @param isLost whether the request to a named member gets no response */
  async function deployed(isLost: (member: string) => boolean = () => false) {
    const site = new Site(release, 3, CLOSED);
    onTestFinished(() => site[Symbol.asyncDispose]());
    const url = await site.url({
      fetch: async (input, init) => {
        const member = new Headers(init?.headers).get('x-etcd-endpoint');
        // The check of the clocks would take seconds.
        if (member && (`${input}`.includes('/version') || isLost(member))) throw new Error('lost');
        return site.binding.fetch(input, init);
      },
    });
    const access = ['--endpoints', url, `--user=root:${PASSWORD}`, '--command-timeout=30s'];
    const etcd = site.client({ auth: { username: 'root', password: PASSWORD } });
    await site.hurry(etcd.put('key', 'value'));
    return { site, doctor: (...flags: string[]) => runHere(['doctor', ...access, ...flags]) };
  }
  const passed = { code: 0, output: expect.stringContaining('ok    all 3 members respond') };

  it('passes on a sleeping cluster', async () => {
    const { site, doctor } = await deployed();
    await site.clock.advance(3_600_000);
    expect(await doctor()).toMatchObject(passed);
  });

  it('passes if members miss only one request', async () => {
    const missed = new Set<string>();
    const { doctor } = await deployed((member) => !missed.has(member) && !!missed.add(member));
    expect(await doctor()).toMatchObject(passed);
    expect(missed.size).toBe(2);
  });

  it.each(['m3', 'clusters/a/m2'])('fails while %s is dead', async (object) => {
    const { site, doctor } = await deployed();
    const headers = { authorization: `Bearer ${OPERATOR_TOKEN}` };
    const init = { method: 'PUT', body: '{"members":3}', headers };
    expect((await site.hurry(site.binding.fetch('http://etcd/clusters/a', init))).ok).toBe(true);
    await site.clock.advance(5_000);
    site.object(object).stop();
    const { code, output } = await doctor(...(object === 'm3' ? [] : ['--cluster=a']));
    const failure = expect.stringContaining(`the member ${object.slice(-2)} does not respond`);
    expect([code, output.match(/^FAIL.*/gm)]).toEqual([1, [failure]]);
  });
});
