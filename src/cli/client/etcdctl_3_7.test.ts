import { describe, expect, it } from 'vitest';
import { recordingServer, runHere } from '../../../test/support/cli/run.ts';

/** The flags and commands that etcdctl 3.4 lacks, so that no comparison with it covers them. */

async function run(line: string, response: object | string = {}, environment = {}) {
  const { url, requests } = await recordingServer(response);
  const ran = await runHere([...line.split(' '), '--endpoints', url], { environment });
  const [{ request = '', token = undefined, body = '{}' } = {}] = requests;
  return { ...ran, request, token, body: JSON.parse(body) };
}

it('get filters by revisions', async () => {
  const filters = '--min-mod-rev 1 --max-mod-rev 2 --min-create-rev 3 --max-create-rev 4';
  expect((await run(`get a ${filters}`)).body).toMatchObject({
    min_mod_revision: '1',
    max_mod_revision: '2',
    min_create_revision: '3',
    max_create_revision: '4',
  });
});

describe('get --stream', () => {
  const chunk = (key: string, rest = {}) => {
    const kvs = [{ key: btoa(key), value: btoa('1') }];
    return `${JSON.stringify({ result: { range_response: { kvs, ...rest } } })}\n`;
  };
  const whole = chunk('a') + chunk('b', { header: { revision: '7' }, count: '2' });

  it('prints all chunks as one response', async () => {
    expect(await run('get a z --stream', whole)).toMatchObject({
      request: 'POST /v3/kv/rangestream',
      output: 'a\n1\nb\n1\n',
      code: 0,
    });
    const { output } = await run('get a z --stream -w json', whole);
    expect(JSON.parse(output)).toMatchObject({ header: { revision: 7 }, kvs: [{}, {}], count: 2 });
  });

  it('takes no further chunk while the reader of its output is behind', async () => {
    const { url } = await recordingServer(whole);
    const steps: string[] = [];
    const stdout = {
      writableNeedDrain: true,
      write: () => steps.push('write'),
      once: (_: string, drained: () => void) => setImmediate(drained, steps.push('wait')),
    };
    await runHere(['get', 'a', 'z', '--stream', '--endpoints', url], { stdout });
    expect(steps).toEqual(['wait', 'wait', 'write']);
  });

  it('fails if the last chunk is missing', async () => {
    const { code, errors } = await run('get a z --stream', chunk('a'));
    expect([code > 0, errors]).toEqual([true, expect.stringContaining('before its last chunk')]);
  });
});

it.each([
  ['validate 3.6', { version: '3.6' }],
  ['enable 3.6', { action: 'ENABLE', version: '3.6' }],
  ['cancel', { action: 'CANCEL' }],
])('downgrade %s', async (line, body) => {
  const output = `Downgrade ${line.split(' ')[0]} success, cluster version 3.7.0\n`;
  expect(await run(`downgrade ${line}`, { version: '3.7.0' })).toMatchObject({ body, output });
});

it('downgrade enable sends nothing without a version', async () => {
  expect(await run('downgrade enable')).toMatchObject({ code: 128, request: '' });
});

it('every command takes the token and the limits of etcdctl', async () => {
  const flags = '--auth-jwt-token a.b.c --max-recv-bytes 9 --max-request-bytes 9';
  const served = { code: 0, token: expect.stringContaining('a.b.c') };
  expect(await run(`get a ${flags}`)).toMatchObject(served);
  expect(await run('get a', {}, { ETCDCTL_AUTH_JWT_TOKEN: 'a.b.c' })).toMatchObject(served);
});
