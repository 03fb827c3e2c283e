/** The entry of a founder. */
export interface Registration {
  /** The id of the member, in hexadecimal. */
  readonly name: string;
  /** `name=peerURL` */
  readonly value: string;
  /** Orders the entries: an index of v2, or a revision of v3. */
  readonly createdIndex: number;
}

/**
 * The entries of one token at a discovery service, by etcd's v2 or v3 API. A method throws
 * Unreachable if a retry may help, and otherwise SettingsError.
 */
export interface Registry {
  /** Also the token of the cluster. */
  readonly token: string;
  /** The number of founders, as the operator has written it. */
  size(): Promise<string>;
  /** The entries, and the index of the service at that time. */
  list(): Promise<{ readonly all: readonly Registration[]; readonly index: number }>;
  get(id: string): Promise<Registration>;
  /** @returns null if the id has an entry already */
  create(id: string, value: string): Promise<Registration | null>;
  /** Waits until a new entry counts. */
  confirm?(entry: Registration): Promise<void>;
  /** Waits for the first entry after an index. Without one, the caller lists the entries again. */
  next?(index: number): Promise<Registration | null>;
}

/** The service did not respond, or failed. The caller retries. */
export class Unreachable extends Error {
  override readonly name = 'Unreachable';
}
