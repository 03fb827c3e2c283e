/**
 * edgetcd as a library for Workers. `export { EtcdMember, default } from 'edgetcd'` is a whole
 * Worker; `createGateway` serves the cluster from a Worker of one's own. The published types are in
 * build/index.d.ts.
 */
export {
  type BindingOptions,
  createGateway,
  type Gateway,
  type GatewayOptions,
  type MountOptions,
} from './server/gateway/app.ts';
export type { ClusterTarget } from './server/gateway/clusters/cluster_router.ts';
export type {
  GatewayEnv as Env,
  MemberNamespace,
} from './server/gateway/options/gateway_config.ts';
export { default, EtcdMember, EtcdService } from './worker.ts';
