import { expect, it } from 'vitest';
import type { ClusterDefinition } from '../../../shared/api/clusters/definition.ts';
import { defaults } from '../../../shared/config.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { type MemberConfig, memberConfig } from '../../settings/member_config.ts';
import { clusterVariables, directoryVariables } from './cluster_variables.ts';

const DEFINITION: ClusterDefinition = {
  name: 'room-1',
  createdMs: 1,
  replacedMs: null,
  members: [{ name: 'm1', location: null }],
  jurisdiction: null,
  limits: {},
  auth: null,
};

/** The settings of a named cluster and of the directory, with these variables of the deployment. */
function settings(variables: Readonly<Record<string, string>>): readonly MemberConfig[] {
  const bindings = variables as unknown as MemberBindings;
  return [
    memberConfig('edgetcd/clusters/room-1/m1', clusterVariables(bindings, DEFINITION)),
    memberConfig('edgetcd/clusters/directory', directoryVariables(bindings)),
  ];
}

it('a token that one cluster has signed is not valid in another one', () => {
  const key = 'a secret of more than thirty-two bytes';
  for (const { auth } of settings({
    ETCD_AUTH_TOKEN: `jwt,sign-method=HS256,priv-key=${key}`,
  })) {
    expect(auth.tokens.kind).toBe('simple');
  }
});

it.each([
  { EDGETCD_QUIESCE_AFTER: '0' },
  { ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK: 'true' },
  { ETCD_FEATURE_GATES: 'InitialCorruptCheck=true' },
])('a cluster sleeps also if that of the deployment never does: %o', (variables) => {
  for (const { quiesceAfterMs } of settings(variables)) expect(quiesceAfterMs).toBeGreaterThan(0);
});

it('the directory has room for all clusters, however small they have to be', () => {
  const [cluster, directory] = settings({ ETCD_QUOTA_BACKEND_BYTES: '1000000' });
  expect(cluster?.quotaBackendBytes).toBe(1_000_000);
  expect(directory?.quotaBackendBytes).toBe(defaults.quotaBackendBytes);
});

it('no secret of the deployment reaches a cluster, not even one that edgetcd does not know', () => {
  const names = ['PEER_SECRET', 'ETCD_ROOT_PASSWORD', 'EDGETCD_CLUSTER_KEY', 'KEY_OF_THE_APP'];
  const secrets = Object.fromEntries(names.map((name) => [name, 'hush']));
  const bindings = secrets as unknown as MemberBindings;
  const given = [clusterVariables(bindings, DEFINITION), directoryVariables(bindings)];
  expect(JSON.stringify(given)).not.toContain('hush');
});

it('the backups of a cluster stay in its jurisdiction', () => {
  const bucketOf = (jurisdiction: ClusterDefinition['jurisdiction'], variables = {}) => {
    const bindings = { BACKUPS: 'main', BACKUPS_FEDRAMP_HIGH: 'high', ...variables };
    const definition = { ...DEFINITION, jurisdiction };
    return clusterVariables(bindings as unknown as MemberBindings, definition).BACKUPS;
  };
  expect([null, 'eu', 'fedramp-high'].map((each) => bucketOf(each as 'eu'))).toEqual([
    'main',
    undefined,
    'high',
  ]);
  expect(bucketOf('eu', { EDGETCD_JURISDICTION: 'eu' })).toBe('main');
});
