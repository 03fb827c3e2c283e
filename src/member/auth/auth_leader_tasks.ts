import type { Command } from '../../api/gen/command_pb.ts';
import { limits, requestTimeoutMs } from '../../config.ts';
import { BinaryReader, BinaryWriter } from '../../lib/binary.ts';
import { messageOf } from '../../lib/error.ts';
import type { MemberEnvironment, TimedTask } from '../environment.ts';
import type { Node } from '../raft_node/node.ts';
import type { ProposalOutcome } from '../raft_node/proposals.ts';
import type { Passwords } from './passwords.ts';

/** How long to wait before a failed proposal is repeated. */
const RETRY_MS = 1_000;

/**
 * The authentication tasks of the leader: removes expired tokens, and enables authentication in a
 * deployment that has a root password in its configuration.
 */
export class AuthLeaderTasks implements TimedTask {
  readonly mayWait = true;
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #passwords: Passwords;
  #sweptMs: number;
  /**
   * When the tokens that this member last saw will all have expired, by the wall clock; 0 if no
   * sweep is planned. It is saved, so that an instance need not read the tokens to wake or sleep.
   */
  #dueMs: number;
  #isBootstrapping = false;

  constructor(environment: MemberEnvironment, node: Node, passwords: Passwords) {
    this.#environment = environment;
    this.#node = node;
    this.#passwords = passwords;
    this.#sweptMs = environment.nowMs();
    const saved = environment.disk.loadValue('tokenSweep');
    this.#dueMs = saved === null ? 0 : new BinaryReader(saved).varint();
  }

  /** Removes expired tokens. A token that is used after its end is rejected in any case. */
  tick(): void {
    const nowMs = this.#environment.nowMs();
    const wallClockMs = this.#environment.wallClockMs();
    const isDue = this.#dueMs !== 0 && wallClockMs >= this.#dueMs;
    if (!this.#isLeader || (!isDue && nowMs < this.#sweptMs + limits.authTokenSweepMs)) return;
    this.#sweptMs = nowMs;
    if (isDue) this.#plan(0);
    if (this.#node.machine.tokens.hasExpired(wallClockMs)) this.#expire();
  }

  /** One wake removes all tokens, after the last has expired. It plans the next for newer ones. */
  sleep(): number | null {
    if (!this.#isLeader) return null;
    if (this.#dueMs === 0) this.#plan((this.#node.machine.tokens.lastExpiryMs ?? -1) + 1);
    return this.#dueMs === 0 ? null : this.#dueMs;
  }

  wake(): void {
    this.#sweptMs = this.#environment.nowMs();
  }

  /** Called when the member becomes the leader. */
  bootstrap(): void {
    if (!this.#isLeader) return;
    const environment = this.#environment;
    const { rootPassword } = environment.config.auth;
    if (rootPassword === null || this.#isBootstrapping) return;
    if (this.#node.machine.auth.everEnabled) return;
    this.#isBootstrapping = true;
    const retry = () => {
      this.#isBootstrapping = false;
      this.#environment.setTimer(() => this.bootstrap(), RETRY_MS);
    };
    this.#passwords.hash(rootPassword).then(
      (rootHash) => {
        const value = { $typeName: 'edgetcd.AuthBootstrap', rootHash } as const;
        this.#propose({ case: 'authBootstrap', value }, (ok) => {
          if (!ok) return retry();
          this.#isBootstrapping = false;
          environment.log('info', 'authentication is enabled: the user root has the password set');
        });
      },
      // The member refuses to hash while too many logins are pending.
      (error: unknown) => {
        environment.log('warn', `ETCD_ROOT_PASSWORD: ${messageOf(error)}`);
        retry();
      },
    );
  }

  #plan(dueMs: number): void {
    if (dueMs === this.#dueMs) return;
    this.#dueMs = dueMs;
    this.#environment.disk.saveValue('tokenSweep', new BinaryWriter(8).varint(dueMs).finish());
  }

  #expire(): void {
    const value = { $typeName: 'edgetcd.AuthTokensExpire' } as const;
    this.#propose({ case: 'authTokensExpire', value }, () => {});
  }

  /** The proposal fails if another member leads by then. */
  #propose(request: Command['request'], done: (ok: boolean) => void): void {
    const timeoutMs = requestTimeoutMs(this.#environment.config.electionTimeoutMs);
    const settled = ({ result, error }: ProposalOutcome) => done(!error && !result.error);
    this.#node.propose(request, timeoutMs, settled, this.#node.soft.term);
  }

  get #isLeader(): boolean {
    return this.#node.soft.role === 'leader';
  }
}
