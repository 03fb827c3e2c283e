import type { Target } from '../system/doors/door.ts';

/** What decides whether a rule applies to a call. */
export interface Traits {
  /** The least that the caller must have. `keys`: the permission for the keys of the call. */
  readonly needs: 'nothing' | 'user' | 'keys' | 'root' | 'operator';
  /** It adds data. */
  readonly grows?: true;
  /** It returns the values of the keys that it is about. */
  readonly reads?: true;
  /** It has a freshness, so a copy may answer it. */
  readonly isNear?: true;
  /** A learner serves it. */
  readonly onLearner?: true;
  /** No member takes part, or only to report on itself: the limits of a cluster do not apply. */
  readonly isAboutDeployment?: true;
}

/** What a rule may change about a call. */
export interface Input {
  /** The keys of the call begin with it. */
  readonly prefix: string;
  /** The call appends it to one of its fields, to become too large. */
  readonly padding: string;
}

export const USUAL: Input = { prefix: 'app/', padding: '' };

/** One method or route, through one door. */
export interface Call extends Traits {
  readonly name: string;
  /** False if the request has no field that could grow. */
  readonly hasContent: boolean;
  /** @returns SERVED, or the code and the message of the error */
  send(input: Input): Promise<string>;
}

export const SERVED = 'served';

/** A client with its credentials for both APIs. */
export interface Visitor extends Target {
  /** The user and the password for v2 in the deployment's own cluster. */
  readonly login: string | null;
}

/** A door that a visitor has opened. Its connections last until `close`. */
export interface OpenDoor {
  readonly calls: readonly Call[];
  close(): void;
}
