import { hasEnded } from '../../api/admission.ts';
import type { Admission, CallContext, Sponsor } from '../../api/call.ts';
import { EtcdError } from '../../api/error.ts';
import { limits } from '../../config.ts';
import { Cache } from '../../lib/lru_cache.ts';
import type { ReaderEnvironment, ReaderNode } from '../raft_node/reader_node.ts';

/** What the deployment's own cluster has said about a sponsor. */
interface Verdict {
  readonly isPermitted: boolean;
  readonly checkedMs: number;
}

/**
 * Checks that the rights which the gateway has given a request still hold: a connection may last
 * for days. It needs no timer, so a cluster with idle connections sleeps.
 */
export class Admissions {
  readonly #environment: ReaderEnvironment;
  readonly #node: ReaderNode;
  readonly #verdicts = new Cache<Verdict>(limits.clusterAccessMax, Number.POSITIVE_INFINITY);
  readonly #asking = new Map<string, Promise<void>>();

  constructor(environment: ReaderEnvironment, node: ReaderNode) {
    this.#environment = environment;
    this.#node = node;
  }

  /** @throws EtcdError if the credential has ended, or needs a user that does not exist */
  check(admission: Admission): void {
    const { definition } = this.#environment.config;
    if (hasEnded(admission, definition, this.#environment.wallClockMs())) {
      throw EtcdError.of('invalidAuthToken');
    }
    const isDefined = admission.role === 'root' || this.#node.machine.auth.enabled;
    if (!isDefined) throw EtcdError.of('roleWithoutUsers');
  }

  /**
   * Like `check`, and requires that the sponsor had the permission a short time ago.
   * @param isOpen the request is an open stream. As in etcd, it outlasts the user's token
   * @returns a promise only if the member must ask the deployment's own cluster
   * @throws EtcdError, synchronously or as a rejection
   */
  confirm({ admission, token }: CallContext, isOpen: boolean): Promise<void> | null {
    if (admission === undefined) return null;
    this.check(admission);
    const { sponsor } = admission;
    if (sponsor === undefined || this.#isRecent(sponsor.checkedMs)) return null;
    // The client of a session sends a new token when its first one has expired.
    const shown = isOpen && sponsor.user !== null ? null : (token ?? sponsor.token);
    if (shown !== null && shown.length > limits.authTokenCharsMax) return this.#refuse();
    const key = shown === null ? `user ${sponsor.user}` : `token ${shown}`;
    const verdict = this.#verdicts.get(key);
    if (verdict !== undefined && this.#isRecent(verdict.checkedMs)) {
      return verdict.isPermitted ? null : this.#refuse();
    }
    const asking = this.#asking.get(key) ?? this.#ask(key, sponsor, shown);
    this.#asking.set(key, asking);
    return asking;
  }

  async #ask(key: string, sponsor: Sponsor, token: string | null): Promise<void> {
    const checkedMs = this.#environment.wallClockMs();
    try {
      const isPermitted = (await this.#environment.named?.isPermitted(sponsor, token)) === true;
      this.#verdicts.set(key, { isPermitted, checkedMs }, 0);
      if (!isPermitted) this.#refuse();
    } finally {
      this.#asking.delete(key);
    }
  }

  #isRecent(checkedMs: number): boolean {
    return this.#environment.wallClockMs() - checkedMs < limits.clusterAccessMs;
  }

  #refuse(): never {
    throw EtcdError.of('invalidAuthToken');
  }
}
