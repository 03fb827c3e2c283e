/// <reference types="@cloudflare/vitest-plugin/types" />

declare namespace Cloudflare {
  interface Env {
    readonly MEMBER: DurableObjectNamespace<import('../../src/worker.ts').EtcdMember>;
    /** Another cluster, by a service binding. */
    readonly DEPLOYMENT: Fetcher;
    /** The path of the cluster that is tested; empty for the deployment's own. */
    readonly CLUSTER_PATH: string;
    /** No member has it. */
    readonly BUCKET: R2Bucket;
    /** The reference for `edgetcd/kv`. */
    readonly KV: KVNamespace;
  }
  interface GlobalProps {
    mainModule: typeof import('../../src/worker.ts');
  }
}
