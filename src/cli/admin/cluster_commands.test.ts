import { expect, test } from 'vitest';
import { recordingServer, runHere } from '../../../test/support/cli/run.ts';

const small = {
  name: 'room-1',
  created: '2026-12-23T21:00:00.000Z',
  last_used: null,
  bytes: 512,
  members: [{ name: 'm1', location: null }],
  jurisdiction: null,
  limits: {},
  month_dollars: 0,
};
const large = {
  name: 'room-2',
  created: '2026-12-23T21:00:00.000Z',
  last_used: '2026-12-24T09:30:00.000Z',
  bytes: 12_345_678,
  members: [
    { name: 'm1', location: 'weur' },
    { name: 'm2', location: null },
  ],
  jurisdiction: 'eu',
  limits: { bytes: 10_000_000, requests_per_second: 100, watchers: 5 },
  month_dollars: 0.25,
};

/** Runs `cluster …` at a deployment with this response. */
async function runAt(line: string, response: object | string = small, status = 200) {
  const { url, requests } = await recordingServer(response, status);
  return { url, requests, ...(await runHere(['cluster', '--endpoint', url, ...line.split(' ')])) };
}

async function outputOf(line: string, response: object): Promise<string[]> {
  return (await runAt(line, response)).output.split('\n').slice(0, -1);
}

test('lists clusters in columns', async () => {
  expect(await outputOf('list', { clusters: [small, large] })).toEqual([
    '     size  members         last used  $ so far  name',
    '    512 B        1             never    0.0000  room-1',
    '  12.3 MB        2  2026-12-24 09:30    0.2500  room-2',
  ]);
  expect(await outputOf('list', { clusters: [] })).toEqual(['there are no clusters']);
});

test('prints the JSON of the deployment, a line for each cluster', async () => {
  const clusters = [small, large];
  const lines = await outputOf('list --json', { clusters });
  expect(lines.map((line) => JSON.parse(line))).toEqual(clusters);
  const [line = ''] = await outputOf('describe a -w json', large);
  expect(JSON.parse(line)).toEqual(large);
  expect(await outputOf('list --json', { clusters: [] })).toEqual([]);
});

test('describes a cluster', async () => {
  expect(await outputOf('describe room-2', large)).toEqual([
    'name          room-2',
    'created       2026-12-23T21:00:00.000Z',
    'last used     2026-12-24T09:30:00.000Z',
    'size          12.3 MB',
    'members       m1 (weur), m2',
    'jurisdiction  eu',
    'limits        10.0 MB, 100 requests per second, 5 watches',
    'cost          $0.2500 in this month so far',
  ]);
  const lines = await outputOf('create room-1', small);
  expect(lines).toContain('limits        those of the deployment');
});

test('deletes only after a confirmation', async () => {
  expect(await outputOf('delete room-1 --yes', {})).toEqual(['room-1 is deleted']);
  expect(await runAt('delete room-1')).toMatchObject({ code: 1, requests: [] });
  const { url, requests } = await recordingServer();
  const args = ['cluster', 'delete', 'a', '--endpoints', url];
  const declined = await runHere(args, { isTTY: true, input: 'n\n' });
  expect(declined).toMatchObject({
    code: 1,
    errors: expect.stringContaining(`a at ${url}\nDelete`),
  });
  expect(requests).toEqual([]);
  expect(await runHere(args, { isTTY: true, input: 'y\n' })).toMatchObject({ code: 0 });
  expect(requests).toHaveLength(1);
});

test('keeps the cluster if its release cannot delete backups', async () => {
  expect(await runAt('delete a --with-backups --yes --token t', '', 405)).toMatchObject({
    code: 1,
    errors: expect.stringContaining('runs an earlier release'),
    requests: [{ request: 'DELETE /clusters/a/backups?dry-run=true' }],
  });
});

test.each([
  ['list --prefix room-', 'GET /clusters?prefix=room-&after=', ''],
  ['describe a', 'GET /clusters/a', ''],
  [
    'create a --members 3 --jurisdiction eu --requests-per-second 5',
    'PUT /clusters/a',
    '{"members":3,"jurisdiction":"eu","limits":{"requests_per_second":5}}',
  ],
  [
    'create --locations weur,enam,wnam a --bytes 9',
    'PUT /clusters/a',
    '{"locations":["weur","enam","wnam"],"limits":{"bytes":9}}',
  ],
  ['copy a b', 'POST /clusters/a/copy', '{"to":"b"}'],
  ['copy a b --revision 17', 'POST /clusters/a/copy', '{"to":"b","revision":"17"}'],
  ['delete a -yes', 'DELETE /clusters/a', ''],
  [
    'limits a --bytes none --watchers 7',
    'PATCH /clusters/a',
    '{"limits":{"bytes":null,"watchers":7}}',
  ],
])('"%s" sends %s', async (line, request, body) => {
  const ran = await runAt(line, { ...small, clusters: [] });
  expect(ran).toMatchObject({ code: 0, requests: [{ request, body }] });
});

test.each([
  ['lst', 'unknown command "cluster lst"; did you mean list?'],
  ['describe', '<name> is missing'],
  ['copy a', '<new name> is missing'],
  ['describe a b', 'unexpected argument "b"'],
  ['list --members 3', 'unknown flag --members'],
  ['create a --members 2', '--members must be one of 1, 3, 5, 7, not "2"'],
  ['create a --members 3 --locations weur', '--members and --locations exclude each other'],
  ['create a --bytes none', '--bytes must be a whole number above 0, not "none"'],
  ['delete a --with-backups --yes', 'needs the secret EDGETCD_OPERATOR_TOKEN'],
  ['delete a/../b --with-backups --token t', 'the name of a cluster consists of'],
  ['limits a', 'there is no limit to change'],
  ['limits a --bytes 0', '--bytes must be a whole number above 0'],
  ['copy a b --revision 0', '--revision must be a number from 1'],
  ['list --endpoint ftp://a', 'an endpoint must be like http://127.0.0.1:2379'],
])('rejects "%s"', async (line, message) => {
  const errors = expect.stringContaining(message);
  expect(await runAt(line)).toMatchObject({ code: 2, errors, requests: [] });
});

test.each([
  [404, '404 page not found', ' has no named clusters: set EDGETCD_CLUSTERS there'],
  [404, '{"code":5,"message":"edgetcd: there is no cluster a"}', ': there is no cluster a'],
  [403, '{"code":7,"message":"etcdserver: permission denied"}', ': etcdserver: permission denied'],
  [200, '<html>', ' does not respond like an etcd server (<html>): check --endpoints'],
])('explains a response with status %i: %s', async (status, body, reason) => {
  const { url, code, errors } = await runAt('describe a', body, status);
  expect([code, errors]).toEqual([1, `edgetcd: ${url}${reason}\n`]);
});
