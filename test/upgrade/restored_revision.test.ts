import { expect, it } from 'vitest';
import { restoreDeployment } from '../../src/cli/snapshot/restore_deployment.ts';
import { loadRelease } from '../compare/release.ts';
import { operatorOf, save, sped } from '../support/testing/backups.ts';
import { releaseOf, Site } from '../support/testing/site.ts';

const { worker: earlier } = await loadRelease('f9cd8e7');
const current = await releaseOf();
const MEMBERS = ['m1', 'm2', 'm3'];

it.each([
  ['one member', [current, earlier, current]],
  ['all members', [earlier, earlier, earlier]],
])('a restore counts from the logs, with the gateway and %s of 0.11.0', async (_, releases) => {
  await using site = new Site(earlier, MEMBERS.length);
  const post = (path: string, request: object, member = 'm1') => {
    const init = { method: 'POST', headers: { 'x-etcd-endpoint': member } };
    const body = JSON.stringify(request);
    const sent = site.binding.fetch(`http://etcd/v3/${path}`, { ...init, body });
    return site.hurry(sent.then((it) => it.json<{ header: { revision: string } }>()));
  };
  const takeLock = async (lease: number) => {
    await post('lease/grant', { ID: lease, TTL: 600 });
    return Number((await post('lock/lock', { name_utf8: 'job', lease })).header.revision);
  };
  await takeLock(1);
  const backup = await save(site);
  await post('lease/revoke', { ID: 1 });
  const token = await takeLock(2);

  const operator = operatorOf(site);
  const step = operator.step.bind(operator);
  // The stop restarts a member, which the next step then starts with its release.
  operator.step = (name, ...rest) => {
    site.deploy(releases[MEMBERS.indexOf(name)] ?? current, {}, []);
    return step(name, ...rest);
  };
  const warnings: string[] = [];
  const printer = { line: () => {}, warn: (text: string) => void warnings.push(text) };
  await sped(site, restoreDeployment(operator, { chunks: () => backup }, 1, printer));
  expect(warnings).toEqual([]);
  for (const member of MEMBERS) {
    const { header, ...found } = await post('kv/range', { key_utf8: 'job/1' }, member);
    expect([header.revision, found]).toEqual([`${token + 1}`, {}]);
  }
  expect(await takeLock(3)).toBeGreaterThan(token);
});
