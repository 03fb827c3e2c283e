import { describe, expect, it, vi } from 'vitest';
import { ANONYMOUS } from '../../src/shared/api/call.ts';
import { restartLimits } from '../../src/shared/config/restart.ts';
import type { SlowSite } from '../support/testing/slow_site.ts';
import { run, STALL_MS } from '../support/testing/stalls.ts';

/** The first request creates the members. No test here uses the client, which would retry. */

const PASSWORD = 'the-password-of-root';
const PUT = { key: 'Zm9v', value: 'YmFy' };

async function send({ site }: SlowSite, line: string, body?: object, headers = {}) {
  const [method = '', path] = line.split(' ');
  const init = { method, headers, body: body ? JSON.stringify(body) : null };
  const response = await site.binding.fetch(`http://etcd${path}`, init);
  const isEndless = response.ok && path === '/v3/watch';
  return { status: response.status, text: isEndless ? '' : await response.text() };
}

/** Before it joins, a new member asks the others whether they have data. */
const hasBegunToJoin = ({ calls }: SlowSite) => calls.some(({ object }) => object.endsWith('/m3'));

describe('a new deployment', () => {
  it.each<[string, object?]>([
    ['POST /v3/kv/put', PUT],
    ['POST /v3/kv/range', { key: PUT.key }],
    ['POST /v3/lease/grant', { TTL: 60 }],
    ['POST /v3/watch', { create_request: { key: PUT.key } }],
    ['GET /v3/keys/?prefix'],
    ['GET /health'],
  ])('serves %s at the first attempt', (line, body) =>
    run({}, async (slow) => {
      expect(await send(slow, line, body)).toMatchObject({ status: 200 });
    }),
  );

  it('serves a first call that requires a leader', () =>
    run({}, async (slow) => {
      const headers = { 'grpc-metadata-hasleader': 'true' };
      expect(await send(slow, 'POST /v3/kv/put', PUT, headers)).toMatchObject({ status: 200 });
    }));

  it.each([
    [1, ''],
    [3, ''],
    [5, ''],
    [3, 'yes'],
  ])('lets root log in at the first attempt: %i members, open: %j', (members, open) => {
    const variables = {
      ETCD_ROOT_PASSWORD: PASSWORD,
      ALLOW_NONE_AUTHENTICATION: open,
      EDGETCD_CLUSTERS: '',
    };
    return run({ members, variables }, async (slow) => {
      slow.startMs = 700;
      const login = { name: 'root', password: PASSWORD };
      expect((await send(slow, 'POST /v3/auth/authenticate', login)).text).toContain('"token"');
    });
  });

  describe.each([1, 3])('of %i members that is open until its root password applies', (members) => {
    const options = { members, variables: { ETCD_ROOT_PASSWORD: PASSWORD } };
    const refused = { status: 400, text: expect.stringContaining('user name is empty') };

    it.each<[string, object]>([
      ['POST /v3/kv/put', PUT],
      ['POST /v3/kv/range', { key: PUT.key }],
      ['POST /v3/lease/grant', { TTL: 60 }],
    ])('refuses a first %s without a password', (line, body) =>
      run(options, async (slow) => expect(await send(slow, line, body)).toEqual(refused)),
    );
  });

  it('applies each write of a first burst once', () =>
    run({}, async (slow) => {
      const puts = Array.from({ length: 20 }, () => send(slow, 'POST /v3/kv/put', PUT));
      expect((await Promise.all(puts)).filter(({ status }) => status !== 200)).toEqual([]);
      expect((await send(slow, 'POST /v3/kv/range', { key: PUT.key })).text).toContain(
        '"version":"20"',
      );
    }));

  it.each([
    ['from the start', () => true],
    ['since the members began to join', hasBegunToJoin],
  ])('names a peer that is missing %s, and serves when it has come', (_, isMissing) =>
    run({}, async (slow) => {
      const error = new Error('internal error');
      slow.refuse = (object) => (object.endsWith('/m3') && isMissing(slow) ? error : null);
      const text = expect.stringMatching(/waiting for m3|m3 does not respond/);
      const reply = await send(slow, 'POST /v3/kv/range', { key: PUT.key });
      expect(reply).toEqual({ status: 503, text });
      slow.refuse = () => null;
      await slow.sleep(5_000);
      expect((await send(slow, 'POST /v3/kv/put', PUT)).status).toBe(200);
    }),
  );

  it('holds no more requests than a restarted member', () =>
    run({}, async (slow) => {
      slow.stall('m3', STALL_MS);
      const body = ' '.repeat(restartLimits.heldCharsMax / 2);
      const ended = vi.fn();
      for (const at of [1, 2, 3]) {
        void slow.site
          .stub('m1')
          .call('/v3/kv/put', body, ANONYMOUS)
          .then(({ status, retry }) => ended(at, status, retry));
      }
      await slow.sleep(1_000);
      expect(ended.mock.calls).toEqual([[3, 503, true]]);
      await slow.sleep(3_000);
      expect(ended).toHaveBeenCalledTimes(3);
    }));

  it('logs which member speaks, and which leads', () =>
    run({ variables: { ETCD_LOG_LEVEL: 'info' } }, async (slow) => {
      using info = vi.spyOn(console, 'info').mockReturnValue();
      await send(slow, 'POST /v3/kv/put', PUT);
      await slow.sleep(1_000);
      const [leader, ...followers] = await slow.roles(slow.site.client());
      for (const name of followers) {
        const line = `^${name}: follower in term \\d+, leader [\\da-f]{16} \\(${leader}\\)$`;
        expect(info).toHaveBeenCalledWith(expect.stringMatching(line));
      }
    }));
});

it('a request waits for a restarted member that first compares its data', () =>
  run({ variables: { ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK: 'true' } }, async (slow) => {
    await slow.site.client().put('foo', 'bar');
    slow.deploy();
    const reply = await slow.site.stub('m1').call('/v3/kv/put', JSON.stringify(PUT), ANONYMOUS);
    expect(reply).toMatchObject({ status: 200 });
  }));

it('the first login succeeds after a deploy has brought the root password', () =>
  run({ variables: { ALLOW_NONE_AUTHENTICATION: '', EDGETCD_CLUSTERS: '' } }, async (slow) => {
    const logIn = () =>
      send(slow, 'POST /v3/auth/authenticate', { name: 'root', password: PASSWORD });
    expect((await logIn()).text).toMatch(/this deployment is closed.*20 seconds.*five minutes/);
    await slow.sleep(60_000);
    slow.site.deploy(Reflect.get(globalThis, 'loadWorker'), { ETCD_ROOT_PASSWORD: PASSWORD });
    slow.forget();
    expect((await logIn()).text).toContain('"token"');
  }));
