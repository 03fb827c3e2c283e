/**
 * `gateway.binding` returns a new object for each request. This property tells the client which of
 * them lead to the same cluster, and so may share a login.
 */
export const BINDING_TARGET: unique symbol = Symbol.for('edgetcd.target');

export interface TargetedBinding {
  readonly [BINDING_TARGET]?: { readonly env: object; readonly cluster: string | null };
}
