import { hasEnded, sponsorName } from '../../../shared/api/auth/admission.ts';
import type { Admission, CallContext } from '../../../shared/api/call.ts';
import type { Access } from '../../../shared/api/clusters/access.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';
import type { ReaderEnvironment, ReaderNode } from '../raft_node/reader_node.ts';
import type { CredentialCache } from './credential_cache.ts';

/** Keeps the answers to a kind of question for `clusterAccessMs`. Concurrent callers share one. */
class RecentAnswers<T> {
  readonly #answers;
  readonly #asking = new Map<string, Promise<T>>();

  constructor(cache: CredentialCache) {
    this.#answers = cache.kind<{ readonly answer: T; readonly askedMs: number }>();
  }

  get(key: string, nowMs: number, ask: () => Promise<T>): T | Promise<T> {
    const known = this.#answers.get(key);
    if (known !== undefined && isRecent(known.askedMs, nowMs)) return known.answer;
    const asking = this.#asking.get(key) ?? this.#keep(key, nowMs, ask());
    this.#asking.set(key, asking);
    return asking;
  }

  async #keep(key: string, askedMs: number, asked: Promise<T>): Promise<T> {
    try {
      const answer = await asked;
      this.#answers.set(key, { answer, askedMs });
      return answer;
    } finally {
      this.#asking.delete(key);
    }
  }
}

/**
 * Checks that the rights which the gateway has given a request still hold: a connection may last
 * for days. It needs no timer, so a cluster with idle connections sleeps.
 */
export class Admissions {
  readonly #environment: ReaderEnvironment;
  readonly #node: ReaderNode;
  readonly #permissions: RecentAnswers<boolean>;
  readonly #laterTokens: RecentAnswers<Access>;

  constructor(environment: ReaderEnvironment, node: ReaderNode, cache: CredentialCache) {
    this.#permissions = new RecentAnswers(cache);
    this.#laterTokens = new RecentAnswers(cache);
    this.#environment = environment;
    this.#node = node;
  }

  /**
   * Gives a later token of a session the identity that a request with it would have.
   * @throws EtcdError, synchronously or as a rejection
   */
  admit(context: CallContext): CallContext | Promise<CallContext> {
    const { token, laterTokens } = context;
    const { named } = this.#environment;
    if (!named || !laterTokens || token === null) return refuse();
    if (token.length > limits.authTokenCharsMax) return refuse();
    const nowMs = this.#environment.wallClockMs();
    const ask = () => named.access.of(token, laterTokens, nowMs);
    const admitted = (access: Access) =>
      access.isGranted ? { ...context, admission: access.admission, isUnchecked: false } : refuse();
    const access = this.#laterTokens.get(`${laterTokens.isOpen} ${token}`, nowMs, ask);
    return access instanceof Promise ? access.then(admitted) : admitted(access);
  }

  /** @throws EtcdError if the credential has ended, or needs a user that does not exist */
  check(admission: Admission): void {
    const { definition } = this.#environment.config;
    if (hasEnded(admission, definition, this.#environment.wallClockMs())) refuse();
    const isDefined = admission.role === 'root' || this.#node.machine.auth.enabled;
    if (!isDefined) throw EtcdError.of(definition ? 'roleWithoutTemplate' : 'roleWithoutUsers');
  }

  /**
   * Like `check`, and requires that the sponsor had the permission a short time ago.
   * @param isOpen the request is an open stream. As in etcd, it outlasts the user's token
   * @returns a promise only if the member must ask the deployment's own cluster
   * @throws EtcdError, synchronously or as a rejection
   */
  confirm({ admission }: CallContext, isOpen: boolean): Promise<void> | null {
    if (admission === undefined) return null;
    this.check(admission);
    const { sponsor } = admission;
    const nowMs = this.#environment.wallClockMs();
    if (sponsor === undefined || isRecent(sponsor.checkedMs, nowMs)) return null;
    const token = isOpen && sponsor.user !== null ? null : sponsor.token;
    const key = token === null ? `user ${sponsorName(sponsor)}` : `token ${token}`;
    const ask = async () =>
      (await this.#environment.named?.access.isPermitted(sponsor, token)) === true;
    const isPermitted = this.#permissions.get(key, nowMs, ask);
    if (isPermitted instanceof Promise)
      return isPermitted.then((is) => (is ? undefined : refuse()));
    return isPermitted ? null : refuse();
  }
}

function isRecent(checkedMs: number, nowMs: number): boolean {
  return nowMs - checkedMs < limits.clusterAccessMs;
}

function refuse(): never {
  throw EtcdError.of('invalidAuthToken');
}
