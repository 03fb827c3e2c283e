import { expect, it } from 'vitest';
import { createGateway } from '../app.ts';
import type { GatewayEnv, MemberNamespace } from '../options/gateway_config.ts';
import { bindingTarget, Deployments } from './deployment.ts';

const namespace = () => ({}) as MemberNamespace;
const env: GatewayEnv = { MEMBER: namespace(), ETCD_INITIAL_CLUSTER: 'm1=do://m1' };

it.each<Partial<GatewayEnv>>([
  { MEMBER: namespace() },
  { EDGETCD_CLUSTER: 'other' },
  { ETCD_LOCATION_HINTS: 'm1=weur' },
  { ALLOW_NONE_AUTHENTICATION: 'yes' },
  { EDGETCD_OPERATOR_TOKEN: 'secret' },
])('an env with %j is another deployment, and each keeps its own state', (change) => {
  const deployments = new Deployments();
  const [own, other] = [deployments.of(env), deployments.of({ ...env, ...change })];
  expect(other.cluster).not.toBe(own.cluster);
  expect(deployments.of(new Proxy(env, {}))).toBe(own);
  expect(deployments.of({ ...env, ...change })).toBe(other);
});

it('the bindings of two clusters in one namespace share no login', () => {
  const envs = [env, { ...env, EDGETCD_CLUSTER: 'b' }, { ...env, EDGETCD_JURISDICTION: 'eu' }];
  const targets = envs.flatMap((each) => [null, 'b'].map((name) => bindingTarget(each, name)));
  expect(new Set(targets.map(({ cluster }) => JSON.stringify(cluster))).size).toBe(6);
});

it('a binding needs no env before its first call', () => {
  expect(() => createGateway().binding(undefined as never)).not.toThrow();
});
