import { limits } from '../../../shared/config.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { hasEtcdPassword } from '../../state/auth/auth_records.ts';
import { ROOT } from '../../state/auth/permissions.ts';
import type { MemberEnvironment } from '../environment.ts';
import { proposeAsLeader } from '../maintenance/own_commands.ts';
import type { Part } from '../part.ts';
import type { Node } from '../raft_node/node.ts';
import type { Passwords } from './passwords.ts';

/** How long to wait before a failed proposal is repeated. */
const RETRY_MS = 1_000;

/**
 * The authentication tasks of the leader: removes expired tokens, and enables authentication in a
 * deployment that has a root password in its configuration. That password also replaces one that
 * root has from etcd.
 */
export class AuthLeaderTasks implements Part {
  readonly tasks = {
    tokenExpiry: {
      nextMs: (isExact: boolean) => this.#expiryMs(isExact),
      run: () => this.#sweep(),
    },
    tokenSweep: {
      nextMs: () =>
        this.#environment.nowMs() < this.#sweptMs + limits.authTokenSweepMs ? null : 0,
      run: () => this.#sweep(),
    },
  };
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #passwords: Passwords;
  #sweptMs: number;
  /**
   * When the tokens that this member last saw will all have expired, by the wall clock; 0 if no
   * sweep is planned. It is saved, so that an instance need not read the tokens to wake or sleep.
   */
  #dueMs: number;
  #savedMs: number;
  /** The applied index at which this instance last read the tokens for that time. */
  #plannedIndex = -1;
  /** The watchdog needs the time of a new token, because a reset may come before the sleep. */
  #hasNewToken = false;
  #isSweeping = false;
  #isBootstrapping = false;

  constructor(environment: MemberEnvironment, node: Node, passwords: Passwords) {
    this.#environment = environment;
    this.#node = node;
    this.#passwords = passwords;
    this.#sweptMs = environment.nowMs();
    const saved = environment.disk.loadValue('tokenSweep');
    this.#dueMs = saved === null ? 0 : new BinaryReader(saved).varint();
    this.#savedMs = this.#dueMs;
  }

  applied({ command: { request } }: ApplyResult): void {
    if (request.case === 'authLogin') this.#hasNewToken = true;
  }

  suspend(): void {
    if (this.#dueMs === this.#savedMs) return;
    this.#savedMs = this.#dueMs;
    const row = new BinaryWriter(8).varint(this.#dueMs).finish();
    this.#environment.disk.saveValue('tokenSweep', row);
  }

  resume(): void {
    this.#sweptMs = this.#environment.nowMs();
  }

  promoted(): void {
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
      environment.setTimer(() => this.promoted(), RETRY_MS);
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

  /** One wake removes all tokens, after the last has expired. It plans the next for newer ones. */
  #expiryMs(isExact: boolean): number | null {
    // A reset may still lose the proposal.
    if (this.#isSweeping && !isExact) return this.#environment.wallClockMs() + RETRY_MS;
    const mayRead = isExact || this.#hasNewToken;
    this.#hasNewToken = false;
    const { appliedIndex } = this.#node.machine;
    if (mayRead && this.#dueMs === 0 && this.#plannedIndex !== appliedIndex) {
      this.#plannedIndex = appliedIndex;
      this.#dueMs = (this.#node.machine.tokens.lastExpiryMs ?? -1) + 1;
    }
    return this.#dueMs || null;
  }

  /** Removes expired tokens. A token that is used after its end is rejected in any case. */
  #sweep(): void {
    const nowMs = this.#environment.wallClockMs();
    this.#sweptMs = this.#environment.nowMs();
    if (this.#dueMs <= nowMs) this.#dueMs = 0;
    if (!this.#node.machine.tokens.hasExpired(nowMs)) return;
    const value = { $typeName: 'edgetcd.AuthTokensExpire' } as const;
    const request = { case: 'authTokensExpire', value } as const;
    const ended = () => {
      this.#isSweeping = false;
    };
    this.#isSweeping = true;
    // After a failure, the next sweep repeats it.
    inBackground(proposeAsLeader(this.#environment, this.#node, request).then(ended, ended));
  }

  get #isRootLockedOut(): boolean {
    return hasEtcdPassword(this.#node.machine.auth.user(ROOT));
  }

  get #isLeader(): boolean {
    return this.#node.soft.role === 'leader';
  }
}
