import { expect, it } from 'vitest';
import { runHere } from '../../test/support/cli/run.ts';
import { Etcd } from '../client/index.ts';
import { memberConfig } from '../server/settings/member_config.ts';

const WRONG = 'http://root:hunter2@etcd.example:2379?';
const HIDDEN = 'root:***@etcd.example';

it.each([
  ['get', 'key', `--endpoints=${WRONG}x`],
  ['member', `--listen-client-urls=${WRONG}`],
  ['member', `--initial-cluster=default=${WRONG}`],
  ['proxy', `--endpoints=${WRONG}x`],
  ['grpc-proxy', `--endpoints=${WRONG}x`],
])('edgetcd %s %s does not repeat the password', async (...words) => {
  const { errors } = await runHere(words);
  expect(errors).toContain(HIDDEN);
  expect(errors).not.toContain('hunter2');
});

it.each([
  'ETCD_DISCOVERY',
  'ETCD_ADVERTISE_CLIENT_URLS',
  'ETCD_INITIAL_ADVERTISE_PEER_URLS',
  'ETCD_INITIAL_CLUSTER',
])('a member does not repeat the password in %s', (name) => {
  expect(() => memberConfig('test/m1', { [name]: WRONG })).toThrow(HIDDEN);
});

it('the client does not repeat the password of an endpoint', () => {
  expect(() => new Etcd({ endpoints: WRONG })).toThrow(HIDDEN);
});
