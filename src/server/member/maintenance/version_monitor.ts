import { ETCD_CLUSTER_VERSION } from '../../../shared/config/etcd_version.ts';
import { FEATURE_LEVEL } from '../../../shared/config/features.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import type { Levels } from '../../../shared/metrics/releases.ts';
import type { MemberId } from '../../raft/message.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { compareVersions } from '../../state/cluster_version.ts';
import { callPeer } from '../../transport/call_peer.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Part } from '../part.ts';
import type { Node } from '../raft_node/node.ts';
import { continueDelay, initialLevel } from './feature_delay.ts';
import { otherMembers, setClusterVersion } from './own_commands.ts';

/** The path of the leader's call for the feature level of a member. */
export const FEATURE_LEVEL_PATH = 'edgetcd.Member/FeatureLevel';

/** etcd's interval. */
const RETRY_MS = 5_000;

/** How often the leader of a new cluster calls a member that is starting. */
const START_RETRY_MS = 50;

/**
 * The leader sets the versions of the cluster: like etcd's, to what every member supports and
 * accepts.
 */
export class VersionMonitor implements Part {
  readonly tasks = {
    // The leader repeats its calls while a member has an earlier release or does not respond.
    versionRaise: { nextMs: () => (this.#isDue ? 0 : null), run: () => this.#raise() },
    // The wake raises the level of an idle cluster. After a rollback it causes a gap instead.
    featureDelay: { nextMs: () => this.#delayedUntilMs() },
  };
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #initialLevel: number;
  #delayEndMs: number | null = null;
  #retryMs = 0;

  constructor(environment: MemberEnvironment, node: Node) {
    this.#environment = environment;
    this.#node = node;
    this.#initialLevel = initialLevel(environment);
    // The delay begins with the first start of the release, also if no call wakes the member.
    this.#delayedUntilMs();
  }

  /** The raise wakes no cluster, and the wake of a canceled downgrade ends before a tick. */
  applied({ command: { request } }: ApplyResult): void {
    if (request.case !== 'downgradeInfoSet') return;
    this.#retryMs = 0;
    this.#environment.soon(() => {
      const isDue = this.#node.soft.role === 'leader' && this.#node.guard(() => this.#isDue);
      if (isDue) inBackground(this.#raise());
    });
  }

  /** The highest level that this member lets the cluster use now. */
  get acceptedLevel(): number {
    return this.#delayedUntilMs() === null ? FEATURE_LEVEL : this.#initialLevel;
  }

  /** For the metrics. */
  get levels(): Levels {
    const { featureLevel: current, downgradeTarget } = this.#node.machine.version;
    return { current, heldUntilMs: this.#delayedUntilMs(), isDowngraded: downgradeTarget !== null };
  }

  /** The response to {@link FEATURE_LEVEL_PATH}. Earlier releases know only the first number. */
  encodeLevels(): Uint8Array {
    return new BinaryWriter().varint(this.acceptedLevel).varint(FEATURE_LEVEL).finish();
  }

  /** Null unless this member holds the level of the cluster back. */
  #delayedUntilMs(): number | null {
    const level = Math.max(this.#initialLevel, this.#node.machine.version.featureLevel);
    if (level === FEATURE_LEVEL) return null;
    const node = this.#node;
    this.#delayEndMs ??= continueDelay(
      this.#environment,
      node.status.raft.epoch,
      node.writtenEpoch,
    );
    return this.#environment.wallClockMs() < this.#delayEndMs ? this.#delayEndMs : null;
  }

  get #isDue(): boolean {
    if (this.#environment.nowMs() < this.#retryMs) return false;
    const { downgradeTarget, featureLevel } = this.#node.machine.version;
    return this.#isOlder || (featureLevel < this.acceptedLevel && downgradeTarget === null);
  }

  /** Whether the cluster's version of etcd is missing or older than that of this release. */
  get #isOlder(): boolean {
    const { version } = this.#node.machine.version;
    return version === null || compareVersions(version, ETCD_CLUSTER_VERSION) < 0;
  }

  async #raise(): Promise<void> {
    const environment = this.#environment;
    this.#retryMs = environment.nowMs() + RETRY_MS;
    const others = otherMembers(environment, this.#node);
    const ask = () =>
      Promise.all(others.map(async (member) => (await levelsOf(environment, member)).accepted));
    // The request that has created the cluster waits for this level, and may need its features.
    const isNew = this.#node.machine.version.version === null;
    const endMs = environment.nowMs() + environment.config.founderWaitMs;
    let levels = await ask();
    while (isNew && levels.includes(0) && environment.nowMs() < endMs) {
      await new Promise<void>((resolve) => environment.setTimer(resolve, START_RETRY_MS));
      levels = await ask();
    }
    const level = Math.min(this.acceptedLevel, ...levels);
    if (!this.#isOlder && level <= this.#node.machine.version.featureLevel) return;
    try {
      await setClusterVersion(this.#environment, this.#node, level);
      this.#environment.log('info', `all members support feature level ${level}`);
    } catch {
      // This leader tries again, or the next one.
    }
  }
}

/**
 * The level that another member accepts, and that of its release. Each is 0 if the member does not
 * respond, or has a release that does not tell.
 */
export async function levelsOf({ links }: MemberEnvironment, member: MemberId) {
  const reply = await callPeer(links, member, FEATURE_LEVEL_PATH, new Uint8Array(0)).catch(
    () => null,
  );
  if (reply === null) return { accepted: 0, known: 0 };
  const reader = new BinaryReader(reply);
  return { accepted: reader.varint(), known: reader.done ? 0 : reader.varint() };
}
