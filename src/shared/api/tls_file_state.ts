/** One kind of TLS file of a self-hosted member. The Node process reports it to the gateway. */
export interface TlsFileState {
  readonly side: 'clients' | 'peers';
  readonly file: string;
  /** It cannot be read now, so its previous content stays in use. */
  readonly isStale: boolean;
}
