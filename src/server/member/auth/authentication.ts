import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Node } from '../raft_node/node.ts';
import { AuthLeaderTasks } from './auth_leader_tasks.ts';
import { Authenticator } from './authenticator.ts';
import { HashQueue } from './hash_queue.ts';
import { Passwords } from './passwords.ts';

/** Authenticates requests: passwords, tokens and the callers behind them. See also login.ts. */
export class Authentication {
  readonly access: Authenticator;
  readonly passwords: Passwords;
  readonly leaderTasks: AuthLeaderTasks;

  /** @param passwords with fewer iterations in tests only */
  constructor(
    environment: MemberEnvironment,
    node: Node,
    passwords = new Passwords(undefined, new HashQueue(environment)),
  ) {
    this.passwords = passwords;
    this.access = new Authenticator(environment, node, passwords);
    this.leaderTasks = new AuthLeaderTasks(environment, node, passwords);
  }
}

/** Whether users or roles have changed since they were read, so that a retry may succeed. */
export function isOldRevision(error: unknown): boolean {
  return EtcdError.is(error, 'authOldRevision');
}
