import { limits } from '../../../shared/config.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { hasEtcdPassword } from '../../state/auth/auth_records.ts';
import { ROOT } from '../../state/auth/permissions.ts';
import type { MemberEnvironment, TimedTask } from '../environment.ts';
import { proposeAsLeader } from '../maintenance/own_commands.ts';
import type { Node } from '../raft_node/node.ts';
import type { Passwords } from './passwords.ts';

/** How long to wait before a failed proposal is repeated. */
const RETRY_MS = 1_000;

/**
 * The authentication tasks of the leader: removes expired tokens, and enables authentication in a
 * deployment that has a root password in its configuration. That password also replaces one that
 * root has from etcd.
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
    if (this.#node.machine.auth.everEnabled && !this.#isRootLockedOut) return;
    this.#isBootstrapping = true;
    this.#enable(rootPassword).catch((error: unknown) => {
      // Another member leads, or this one refuses to hash while too many logins are pending.
      environment.log('warn', `ETCD_ROOT_PASSWORD: ${messageOf(error)}`);
      this.#isBootstrapping = false;
      environment.setTimer(() => this.bootstrap(), RETRY_MS);
    });
  }

  async #enable(rootPassword: string): Promise<void> {
    const environment = this.#environment;
    const rootHash = await this.#passwords.hash(rootPassword);
    // The password comes first, so that root can log in as soon as a login is required.
    if (this.#isRootLockedOut) {
      const $typeName = 'etcdserverpb.AuthUserChangePasswordRequest';
      const value = { $typeName, name: ROOT, password: '', hashedPassword: rootHash } as const;
      await proposeAsLeader(environment, this.#node, { case: 'authUserChangePassword', value });
      environment.log('info', 'ETCD_ROOT_PASSWORD replaces the password that root had in etcd');
    }
    if (!this.#node.machine.auth.everEnabled) {
      const value = { $typeName: 'edgetcd.AuthBootstrap', rootHash } as const;
      await proposeAsLeader(environment, this.#node, { case: 'authBootstrap', value });
      const isSet = this.#node.machine.auth.user(ROOT)?.passwordHash === rootHash;
      const root = isSet ? 'has the password set' : 'existed, so ETCD_ROOT_PASSWORD is not used';
      environment.log('info', `authentication is enabled: the user root ${root}`);
    }
    this.#isBootstrapping = false;
  }

  #plan(dueMs: number): void {
    if (dueMs === this.#dueMs) return;
    this.#dueMs = dueMs;
    this.#environment.disk.saveValue('tokenSweep', new BinaryWriter(8).varint(dueMs).finish());
  }

  #expire(): void {
    const value = { $typeName: 'edgetcd.AuthTokensExpire' } as const;
    const request = { case: 'authTokensExpire', value } as const;
    // The next sweep repeats it.
    proposeAsLeader(this.#environment, this.#node, request).catch(() => {});
  }

  get #isRootLockedOut(): boolean {
    return hasEtcdPassword(this.#node.machine.auth.user(ROOT));
  }

  get #isLeader(): boolean {
    return this.#node.soft.role === 'leader';
  }
}
