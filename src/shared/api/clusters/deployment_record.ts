import { limits } from '../../config.ts';
import type { MemberRpc } from '../call.ts';

/**
 * The record of a deployment: one object in each jurisdiction, whose name no variable changes. It
 * knows all who have been members of the default cluster, and has the named clusters backed up.
 *
 * No cluster can have the name in its path. So a release before 0.5.0 takes the object for a member
 * of an absent cluster: it responds with 404, and writes nothing.
 */
export const RECORD_OBJECT = 'edgetcd/clusters/-/record';

/** The path of `inspect` at that object. The query is a {@link RecordRequest} in JSON. */
export const RECORD_PATH = '/record';

/** The path of `inspect` by which it tells a member that the bucket lacks its backup. */
export const NO_BACKUP_PATH = '/no-backup';

export type RecordRequest =
  | { readonly kind: 'read' }
  /** Names the founders of a cluster, unless it has some. */
  | { readonly kind: 'found'; readonly cluster: string; readonly founders: readonly string[] }
  /**
   * Adds members to their cluster. With `serve` the variables select the sender, which is a member
   * with data, or else the directory, which names none. Release 0.5.0 ignores `join`.
   */
  | {
      readonly kind: 'serve' | 'join';
      readonly cluster: string;
      readonly founders: readonly string[];
    }
  /** Has each named cluster backed up: once, and again for each new bucket. */
  | { readonly kind: 'sweep'; readonly isNewBucket: boolean };

export interface RecordedCluster {
  /** The value of EDGETCD_CLUSTER. */
  readonly cluster: string;
  /**
   * All who have ever been members, of each cluster that has had this name. The one that is served
   * comes first. Release 0.5.0 takes them for founders, and so begins no cluster without them all.
   */
  readonly founders: readonly (readonly string[])[];
  /** No member has joined the founders. */
  readonly isOriginal?: true;
}

/** Returns the function that cancels the timer. An object must know all of its timers. */
export type SetTimer = (callback: () => void, ms: number) => () => void;

/** @throws Error also if the object stalls */
export function inTime<T>(
  object: string,
  request: Promise<T>,
  setTimer: SetTimer,
  ms: number = limits.recordReplyMs,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const late = () => reject(new Error(`${object} does not respond`));
    request.then(resolve, reject).finally(setTimer(late, ms));
  });
}

/**
 * @param objects those of one jurisdiction
 * @returns all recorded clusters; null if the object still runs a release before 0.5.0
 * @throws Error if it does not respond
 */
export async function askRecord(
  objects: { getByName(name: string): Pick<MemberRpc, 'inspect'> },
  request: RecordRequest,
  setTimer: SetTimer,
): Promise<readonly RecordedCluster[] | null> {
  const asked = objects.getByName(RECORD_OBJECT).inspect(RECORD_PATH, JSON.stringify(request));
  const { status, body } = await inTime('the record of the deployment', asked, setTimer);
  return status === 200 ? (JSON.parse(body) as RecordedCluster[]) : null;
}

/** Where to look for a cluster of a release before 0.5.0, which has kept no record. */
export const USUAL_FOUNDERS: readonly string[] = ['m1', 'default'];

/** The query of GET /version for an {@link ObjectsReport}. */
export const OBJECTS_QUERY = 'objects=true';

/** What the variables select, and what else the Worker has. */
export interface ObjectsReport {
  readonly cluster: string;
  readonly jurisdiction: string | null;
  /** The members in ETCD_INITIAL_CLUSTER; null in a federation. */
  readonly listed: readonly string[] | null;
  /** Those on record. The `doctor` of release 0.5.0 needs them. */
  readonly founders: readonly string[] | null;
  /** The clusters with data, also the served one. Without members there are only named ones. */
  readonly found: readonly {
    readonly cluster: string;
    readonly jurisdiction: string | null;
    readonly members: readonly string[];
  }[];
  /** The members of two histories of the served cluster. Release 0.5.0 leaves it out. */
  readonly split?: readonly (readonly string[])[] | null;
  /** Messages about variables that have a public key for a secret. Absent up to 0.11.0. */
  readonly publicSecrets?: readonly string[];
}

/** The value of ETCD_INITIAL_CLUSTER for members of one deployment. */
export function initialClusterOf(members: readonly string[]): string {
  return members.map((name) => `${name}=do://${name}`).join();
}
