import { DurableObject, WorkerEntrypoint } from 'cloudflare:workers';
import type { Fetcher } from './client/index.js';

/**
 * The bindings and variables of a Worker that contains edgetcd. docs/reference/configuration.md
 * describes the variables; all values are strings.
 */
export interface Env {
  /** The namespace of the class `EtcdMember`. The binding must have this name. */
  readonly MEMBER: MemberNamespace;
  /** The members of a new cluster: `m1=do://m1,m2=do://m2,m3=do://m3`. Default: one member. */
  readonly ETCD_INITIAL_CLUSTER?: string;
  /** `yes` serves every client that reaches the gateway, until authentication is enabled. */
  readonly ALLOW_NONE_AUTHENTICATION?: string;
  /** The roles that a binding to `EtcdService` may take: `root,app`. The first is the default. */
  readonly EDGETCD_BINDING_ROLES?: string;
  /** The secret that opens the owner's route, backups, restores and all named clusters. */
  readonly EDGETCD_OPERATOR_TOKEN?: string;
}

/** The part of `DurableObjectNamespace<EtcdMember>` that the gateway uses. */
export interface MemberNamespace {
  getByName(name: string, options?: object): unknown;
}

/** A member of the cluster. Its Worker must export it, and bind it as `MEMBER`. */
export class EtcdMember extends DurableObject<Env> {}

/**
 * The entrypoint for service bindings, which need no login. Their `props` may have the fields of a
 * {@link ClusterTarget}, with a role that EDGETCD_BINDING_ROLES lists.
 */
export class EtcdService extends WorkerEntrypoint<Env> {
  fetch(request: Request): Promise<Response>;
}

export interface GatewayOptions {
  /** How long a client may take to send its body, in milliseconds. */
  readonly bodyTimeoutMs?: number;
}

/** A cluster of the deployment, and the rights of a request in it: see docs/reference/clusters.md. */
export type ClusterTarget =
  | {
      /** The name of the cluster. Its first use creates it. */
      readonly cluster: string;
      /** The user of the cluster as which the request acts, instead of the one of its own token. */
      readonly role?: string;
      /** With a role: the app's own user, like the claim of a token. */
      readonly sub?: string;
    }
  /** The deployment's own cluster, even if it is closed to other clients. */
  | { readonly role: string; readonly sub?: string };

/** The event of your Worker during which it calls the gateway. */
export interface Invocation {
  /** The request that your Worker serves. Reads then go to the member that is fastest from here. */
  readonly request?: object | undefined;
  /** The platform's context of the event, for work that outlasts a response. */
  readonly context?: { waitUntil(promise: Promise<unknown>): void } | undefined;
}

/** What your Worker says about its calls. */
export type BindingOptions = Invocation | (Invocation & ClusterTarget);

/** What your Worker says about a visitor's request that it passes on. */
export type MountOptions = BindingOptions & {
  /** The start of the request's path, below which the gateway serves: `/etcd`. */
  readonly path?: string;
};

/** Serves the cluster to clients. Its methods can be passed on without their object. */
export interface Gateway {
  /**
   * Serves a request, whose path begins with `/v3/`, `/v2/`, `/health` or the like.
   * @param context the platform's context, or the cluster and the rights of the request
   */
  fetch(request: Request, env: Env, context?: MountOptions | object): Promise<Response>;
  /** Connects a client in the same Worker, as its option `binding`. */
  binding(env: Env, options?: BindingOptions): Fetcher;
  /**
   * Serves the owner's route: pass it every request whose path begins with `/edgetcd/`. It is closed
   * until the secret EDGETCD_OPERATOR_TOKEN has 32 characters, and then serves that token alone.
   */
  operate(request: Request, env: Env, context?: Invocation['context']): Promise<Response>;
}

/** The gateway for a Worker of one's own. Create it once, outside of the request handler. */
export function createGateway(options?: GatewayOptions): Gateway;

/** A gateway as a whole Worker. */
declare const gateway: Gateway;
export default gateway;
