import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { allowErrors } from '../../../../test/support/error_logs.ts';
import {
  FakeMembers,
  OK,
  OK_BODY,
  REFUSED,
} from '../../../../test/support/gateway/fake_members.ts';

const FAILED = { ...OK, status: 503, body: '{"code":14}' };
const PUT = '/v3/kv/put';

describe('access log', () => {
  const lines: string[] = [];
  beforeEach(() => {
    lines.length = 0;
    const note = (line: unknown) => void lines.push(String(line));
    vi.spyOn(console, 'log').mockImplementation(note);
    vi.spyOn(console, 'warn').mockImplementation(note);
  });
  afterEach(() => vi.restoreAllMocks());

  const entries = () => lines.map((line) => JSON.parse(line) as Record<string, unknown>);

  function members(level: string): FakeMembers {
    const fake = new FakeMembers({ EDGETCD_ACCESS_LOG: level });
    fake.behave('m2', () => FAILED);
    return fake;
  }
  const failing = { 'x-etcd-endpoint': 'm2' };

  it.each(['', 'errors'])('contains only server errors by default (%j)', async (level) => {
    const fake = members(level);
    await (await fake.post(PUT)).text();
    expect(await (await fake.post(PUT, '{}', failing)).text()).toBe('{"code":14}');
    expect(entries()).toMatchObject([
      { msg: 'request', method: 'POST', path: PUT, status: 503, bytes: 11 },
    ]);
  });

  it.each([
    ['', 1],
    ['yes', 0],
  ])('with EDGETCD_DEVELOPMENT=%j has %i lines for a cluster that starts', async (value, count) => {
    const fake = new FakeMembers({ EDGETCD_DEVELOPMENT: value, EDGETCD_ACCESS_LOG: '' });
    for (const name of ['m1', 'm2', 'm3']) fake.behave(name, () => REFUSED);
    await (await fake.post(PUT)).text();
    expect(entries()).toHaveLength(count);
  });

  it('contains probes only at level all', async () => {
    const fake = members('');
    for (const name of ['m1', 'm2', 'm3']) fake.behave(name, () => new Error('lost'));
    await (await fake.fetch('/health')).text();
    await (await fake.post('/v3/maintenance/status')).text();
    // The platform's own errors are no entries of the access log.
    expect(lines.filter((line) => !line.endsWith('has failed: lost'))).toEqual([]);
  });

  it('contains every request at level all, with its id, without query or token', async () => {
    const response = await members('all').post(`${PUT}?key=secret`, '{}', {
      authorization: 'secret',
    });
    expect(await response.text()).toBe(OK_BODY);
    expect(entries()).toMatchObject([{ status: 200, path: PUT, bytes: OK_BODY.length }]);
    expect(response.headers.get('x-request-id')).toBe(entries()[0]?.['request_id']);
    expect(lines.join()).not.toContain('secret');
  });

  it('contains a stream once its client disconnects', async () => {
    const response = await members('all').post('/v3/watch');
    expect(lines).toEqual([]);
    await response.body?.cancel();
    expect(entries()).toMatchObject([{ path: '/v3/watch', status: 200, bytes: 0 }]);
  });

  it('is empty at level off', async () => {
    const response = await members('off').post(PUT, '{}', failing);
    expect(response.headers.get('x-request-id')).toBeNull();
    expect(lines).toEqual([]);
  });

  it('rejects other levels', async () => {
    allowErrors(/EDGETCD_ACCESS_LOG must be/);
    const response = await members('verbose').post(PUT);
    expect(await response.text()).toMatch(/EDGETCD_ACCESS_LOG must be one of off, errors, all/);
  });
});

describe('X-Request-Id', () => {
  it.each(['abc-123', 'a'.repeat(128), 'trace:00/1=x+y@z.w_v'])('is returned: %s', async (id) => {
    const response = await new FakeMembers().post(PUT, '{}', { 'x-request-id': id });
    expect(response.headers.get('x-request-id')).toBe(id);
  });

  it.each(['', 'a'.repeat(129), 'a b', '{"a":1}', '<x>'])('is ignored: %s', async (id) => {
    const response = await new FakeMembers().post(PUT, '{}', { 'x-request-id': id });
    expect(response.headers.get('x-request-id')).toBeNull();
  });
});
