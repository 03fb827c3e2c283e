import { writeFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { join, relative, resolve } from 'node:path';
import { rootCertificates } from 'node:tls';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { recordingServer, runHere, scratchDirectory } from '../../test/support/cli/run.ts';
import { must } from '../shared/lib/assert.ts';
import type { Environment } from '../shared/lib/command.ts';
import type { Profile } from './logins/login.ts';
import { readProfiles, writeProfiles } from './logins/profiles.ts';

const run = (line: string, environment: Environment = {}, isTTY = false) =>
  runHere(line.split(' '), { environment, isTTY });

/** The variables of a user with this current profile. */
function withProfile(profile: Profile): Environment {
  const environment = { XDG_CONFIG_HOME: scratchDirectory() };
  writeProfiles(environment, new Map([[null, { current: 'p', profiles: { p: profile } }]]));
  return environment;
}

/** Each command ends with the first response. */
const refusing = () => recordingServer({ code: 3, message: 'no' }, 400);

describe.each([
  ['put a 1', 'PUT /clusters/room/v3/kv/put', true],
  ['cluster describe a', 'GET /clusters/a', false],
  ['cluster create a', 'PUT /clusters/a', true],
  ['cluster copy a b', 'POST /clusters/a/copy', true],
  ['cluster limits a --bytes 9', 'PATCH /clusters/a', true],
  ['cluster delete a --yes', 'DELETE /clusters/a', true],
  ['snapshot FILE --member m1', 'GET /clusters/room/restore', false],
  ['restore --cancel', 'GET /clusters/room/restore', true],
  ['cost', 'GET /clusters/room/metrics', false],
])('%s', (command, request, isWriting) => {
  const lineOf = () => command.replace('FILE', join(scratchDirectory(), 'a.db'));
  const sent = { request, token: expect.stringMatching(/^(Bearer )?secret$/) };

  it('follows flags, then variables, then the profile', async () => {
    const [first, second, third] = [await refusing(), await refusing(), await refusing()];
    const profile = withProfile({ endpoints: [third.url], cluster: 'room', token: 'secret' });
    const variables = {
      ...profile,
      ETCDCTL_ENDPOINTS: second.url,
      EDGETCD_NAMED_CLUSTER: 'room',
      EDGETCD_TOKEN: 'secret',
    };
    await run(`${lineOf()} --endpoints ${first.url}`, variables);
    await run(`--endpoint ${first.url} ${lineOf()}`, variables);
    await run(lineOf(), variables);
    await run(lineOf(), profile);
    const requests = [first, second, third].map((server) => server.requests);
    expect(requests).toMatchObject([[sent, sent], [sent], [sent]]);
  });

  it(`${isWriting ? 'stops' : 'runs'} with a read-only profile`, async () => {
    const { url, requests } = await refusing();
    const profile = { endpoints: [url], cluster: 'room', token: 'secret', read_only: true };
    const { code } = await run(lineOf(), withProfile(profile));
    expect([code, requests]).toMatchObject(isWriting ? [13, []] : [1, [sent]]);
  });
});

it.each([
  ['restore --snapshot a.db', '--data-dir is missing'],
  ['restore --snapshot a.db --profile p', '--data-dir is missing'],
  ['restore --snapshot a.db --in-place=false', '--in-place cannot be false'],
  ['restore --snapshot a.db --endpoint=', '--endpoints is empty'],
  ['restore --snapshot a.db --data-dir b --in-place', 'unknown flag --data-dir'],
])('"%s" restores no cluster that a variable or a profile names', async (line, message) => {
  const { url, requests } = await refusing();
  const profile = withProfile({ endpoints: [url], token: 'secret' });
  for (const environment of [profile, { ...profile, ETCDCTL_ENDPOINTS: url }]) {
    const errors = expect.stringContaining(message);
    expect(await run(line, environment)).toMatchObject({ code: 2, errors });
  }
  expect(requests).toEqual([]);
});

it('a restore in place has no default endpoint', async () => {
  const errors = expect.stringContaining('--endpoints is missing');
  expect(await run('restore --backup latest --token a')).toMatchObject({ code: 2, errors });
});

it.each([
  ['cluster list --user ann:a:b --token flag', 'of ann'],
  ['cluster list --token flag', 'flag'],
  ['cluster list', 'operator'],
  ['get a --token flag', 'flag'],
  ['get a', 'of bob'],
  ['snapshot FILE', 'of bob'],
  ['snapshot FILE --cluster room', 'operator'],
])('"%s" sends the token "%s"', async (line, token) => {
  const { url, requests } = await recordingServer({ clusters: [] });
  await run(line.replace('FILE', join(scratchDirectory(), 'a.db')), {
    ETCDCTL_ENDPOINTS: url,
    ETCDCTL_USER: 'bob:secret',
    EDGETCD_TOKEN: 'variable',
    EDGETCD_OPERATOR_TOKEN: 'operator',
  });
  expect(requests.at(-1)?.token).toBe(token);
});

it('a repeated --endpoints adds to the list, and replaces the variable', async () => {
  const [up, down, other] = [await recordingServer(), await refusing(), await recordingServer()];
  const line = `--endpoints ${down.url} --endpoints :${new URL(up.url).port} endpoint health`;
  const { code, errors } = await run(line, { ETCDCTL_ENDPOINTS: other.url });
  expect([code, errors]).toEqual([1, expect.stringContaining(`${down.url} is unhealthy`)]);
  expect([up.requests.length > 0, other.requests]).toEqual([true, []]);
});

it('login tries a token and saves it, with the files of TLS', async () => {
  const { url, requests } = await recordingServer();
  const environment = { XDG_CONFIG_HOME: scratchDirectory() };
  const cacert = resolve(environment.XDG_CONFIG_HOME, 'ca.crt');
  writeFileSync(cacert, rootCertificates[0] ?? '');
  const flags = `--token secret --cluster room --cacert ${relative('.', cacert)}`;
  await run(`login ${url} --as p ${flags}`, environment);
  const request = 'POST /clusters/room/v3/maintenance/status';
  const probe = { request: 'GET /edgetcd/version', token: undefined };
  expect(requests).toMatchObject([probe, { request, token: 'secret' }]);
  expect(readProfiles(environment).get(process.cwd())?.profiles).toEqual({
    p: { endpoints: [url], cluster: 'room', token: 'secret', cacert },
  });
});

it('the command that undoes a deletion names the same cluster, and no secret', async () => {
  const { url } = await recordingServer({ header: { revision: '8' }, deleted: '1' });
  const undo = async (line: string, environment: Environment) =>
    must(/undo: edgetcd (.*)/.exec((await run(line, environment, true)).errors)?.[1], 'a hint');
  const variables = { ETCDCTL_ENDPOINTS: url, ETCDCTL_USER: 'bob:hush' };
  expect(await undo('del -y --prefix a* --cluster room', variables)).toBe(
    `undo 8 --prefix 'a*' --endpoints=${url} --cluster=room`,
  );
  expect(await undo('del --user ann:hush --token hush -- -a', variables)).toBe(
    `undo 8 --endpoints=${url} --user=ann --cluster=. -- -a`,
  );
  expect(
    await undo('del a', withProfile({ endpoints: [url], cluster: 'room', token: 'hush' })),
  ).toBe(`undo 8 a --endpoints=${url} --profile=p --cluster=room`);
});

it.each([
  ['shop.example', 'https://shop.example'],
  ['shop.example:8787 --token a', 'https://shop.example:8787'],
  ['10.0.0.1:2379 --user ann:a', 'https://10.0.0.1:2379'],
  ['10.0.0.1:2379', 'http://10.0.0.1:2379'],
  ['localhost:8787 --token a', 'http://localhost:8787'],
  ['http://shop.example --token a', 'http://shop.example'],
])('login %s uses %s', async (words, origin) => {
  const origins = new Set<string>();
  for (const module of [http, https]) {
    const spy = vi.spyOn(module, 'request').mockImplementation((url: unknown) => {
      origins.add(new URL(`${url}`).origin);
      throw new Error('this test sends nothing');
    });
    onTestFinished(() => spy.mockRestore());
  }
  await run(`login ${words} --as p --command-timeout 50ms`);
  expect([...origins]).toEqual([origin]);
});

it.each([
  ['put a 1', ''],
  ['put a 1 --cluster room', 'target: the cluster room at URL\n'],
  ['incr a', 'target: the default cluster at URL\n'],
  ['get a --cluster room', ''],
])('"%s" in a script begins with "%s"', async (line, first) => {
  const { url } = await refusing();
  const { errors } = await run(`${line} --endpoints ${url}`);
  expect(errors.slice(0, errors.indexOf('Error:'))).toBe(first.replace('URL', url));
});
