import type { OwnSystem } from '../cluster.ts';
import type { ClustersOptions } from '../options.ts';
import type { BenchMember } from '../system.ts';

/** The environment of the measurements of named clusters. */
export interface ClustersBench {
  readonly options: ClustersOptions;
  readonly system: OwnSystem;
  /** The member whose process has all named clusters. */
  readonly member: BenchMember;
  readonly signal: AbortSignal;
  readonly progress: (text: string) => void;
}
