/**
 * `gateway.binding` returns a new object for each request. This property tells the client which of
 * them lead to the same cluster, and so may share a login.
 */
export const BINDING_TARGET: unique symbol = Symbol.for('edgetcd.target');

export interface BindingTarget {
  /** The members' namespace, which all copies and proxies of the Worker's env share. */
  readonly env: object;
  /** Its JSON tells the clusters in that namespace apart. */
  readonly cluster: unknown;
}

export interface TargetedBinding {
  readonly [BINDING_TARGET]?: BindingTarget;
}
