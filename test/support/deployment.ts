import { bundleWorker, workerEntry } from '../../src/node/supervisor/bundle.ts';
import { compatibilityDate } from '../../src/node/supervisor/workerd_config.ts';

/** The variables of a deployment that only its test uses. */
export const quietBindings = {
  ALLOW_NONE_AUTHENTICATION: 'yes',
  EDGETCD_FEATURE_DELAY: '0',
  ETCD_LOG_LEVEL: 'error',
  EDGETCD_ACCESS_LOG: 'off',
} as const;

/** A bundled deployment of three members, which Miniflare runs beside other Workers. */
export async function bundledDeployment<N extends string>(name: N, entry = workerEntry) {
  return {
    name,
    modules: true as const,
    script: await bundleWorker(entry),
    compatibilityDate,
    bindings: { ...quietBindings, ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3' },
    durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true } },
  };
}
