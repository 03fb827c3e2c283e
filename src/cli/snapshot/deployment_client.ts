import { setTimeout as sleep } from 'node:timers/promises';
import { responseError } from '../../node/common/response_error.ts';
import { messageOf, StartError } from '../../node/common/start_error.ts';
import type { BackupList } from '../../shared/api/backup/backup.ts';
import type { RestoredMember, RestoreStatus } from '../../shared/api/backup/restore_step.ts';
import { must } from '../../shared/lib/assert.ts';

type Send = (url: string, init: RequestInit) => Promise<Response>;
type Query = Readonly<Record<string, string>>;
type Body = string | Uint8Array<ArrayBuffer>;
type Init = RequestInit & { readonly body?: Body };

/** How long a member may be unreachable, and how often to try again. */
const RESTART_MS = 20_000;
const RETRY_MS = 250;

/** The time for a response: that of the largest step at a member, and more for a slow upload. */
const RESPONSE_MS = 30_000;
const UPLOAD_BYTES_PER_MS = 32;
/** The responses of a proxy or a supervisor whose member is down. */
const DOWN = new Set([502, 503, 504]);

class UnreachableError extends StartError {}

/** The operator's requests to a running cluster. */
export class DeploymentClient {
  readonly #endpoints: readonly string[];
  readonly #token: string;
  readonly #send: Send;
  /** Where each member is reached. */
  readonly #addresses = new Map<string, string>();

  constructor(endpoints: readonly string[], token: string, send: Send = fetch) {
    this.#send = send;
    this.#endpoints = endpoints;
    this.#token = token;
  }

  /** The status of each member, with the newest list of members that any has. @throws StartError */
  async members(): Promise<RestoreStatus[]> {
    const found: RestoreStatus[] = [];
    for (const endpoint of this.#endpoints) {
      for (const status of await this.#fetch<RestoreStatus[]>(endpoint, '/restore')) {
        this.#addresses.set(status.name, endpoint);
        found.push(status);
      }
    }
    for (;;) {
      const [newest] = found.toSorted((a, b) => b.membersIndex - a.membersIndex);
      const members: readonly RestoredMember[] = newest?.members ?? [];
      if (members.length === 0) throw new StartError(found[0]?.problem ?? 'there are no members');
      const statusOf = ({ name }: RestoredMember) => found.find((each) => each.name === name);
      const unasked = members.find((member) => !statusOf(member));
      if (!unasked)
        return members.map((member) => ({ ...must(statusOf(member), 'status'), members }));
      // Only the gateway of a deployment also reaches the members that it does not list.
      if (!unasked.url.startsWith('do://')) throw noUrl(unasked.name);
      found.push({ ...(await this.status(unasked.name)), name: unasked.name });
    }
  }

  /**
   * The members that respond and can send a snapshot, and why the others do not.
   * @param only the name of the one member to ask
   */
  async survivors(only?: string): Promise<{ found: RestoreStatus[]; problems: string[] }> {
    const found: RestoreStatus[] = [];
    const problems = new Set<string>();
    const asked = new Set<string>();
    const ask = async (endpoint: string, member?: string): Promise<void> => {
      const headers = member === undefined ? {} : { 'x-etcd-endpoint': member };
      const statuses = await this.#fetch<RestoreStatus[]>(endpoint, '/restore', { headers });
      for (const status of statuses) {
        const { name, problem, lastEntry } = status;
        asked.add(name);
        if (lastEntry === undefined) problems.add(problem ?? `${name} runs an earlier release`);
        else found.push(status);
        if (lastEntry !== undefined) this.#addresses.set(name, endpoint);
      }
      if (member !== undefined) return;
      // The gateway of a deployment also reaches the added members, which it may not know yet.
      const listed = statuses.flatMap(({ members }) => members);
      const added = listed.filter(({ name, url }) => url.startsWith('do://') && !asked.has(name));
      const names = new Set(added.map(({ name }) => name));
      await Promise.all([...names].map((name) => ask(endpoint, name)));
    };
    const note = (error: unknown) => problems.add(messageOf(error));
    await Promise.all(this.#endpoints.map((endpoint) => ask(endpoint, only).catch(note)));
    return { found, problems: [...problems] };
  }

  /** A snapshot file of all that the member has stored. @throws StartError */
  async *snapshot(member: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const endpoint = this.#of(member);
    const headers = { authorization: `Bearer ${this.#token}`, 'x-etcd-endpoint': member };
    try {
      const response = await this.#send(`${endpoint}/snapshot`, { headers, signal });
      if (!response.ok || !response.body) throw await responseError(endpoint, response);
      const reader = response.body.getReader();
      for (let read = await reader.read(); !read.done; read = await reader.read()) yield read.value;
    } catch (error) {
      if (error instanceof StartError) throw error;
      throw new StartError(
        `the snapshot of ${member} has ended (${messageOf(error)}): save it again`,
      );
    }
  }

  async status(member: string): Promise<RestoreStatus> {
    const headers = { 'x-etcd-endpoint': member };
    const statuses = await this.#fetch<RestoreStatus[]>(this.#of(member), '/restore', { headers });
    const [status] = statuses;
    if (status === undefined) throw new StartError(`${member} has no status`);
    return status;
  }

  /**
   * Sends a step to a member, and repeats it while the member restarts. Its outcome is then unknown
   * (api/errors/outcome.ts), but every step is idempotent.
   * @throws StartError if the member rejects the step, or does not come back
   */
  async step(member: string, query: Query, body?: Body): Promise<RestoreStatus> {
    const path = `/restore?${new URLSearchParams(query)}`;
    const headers = { 'x-etcd-endpoint': member };
    const init = { method: 'POST', headers, ...(body !== undefined && { body }) };
    for (let end: number | undefined; ; await sleep(RETRY_MS)) {
      try {
        const status = await this.#fetch<RestoreStatus>(this.#of(member), path, init);
        if (status.problem === null) return status;
        // The gateway reports a member that it cannot reach by a status without members.
        if (status.members.length === 0) throw new UnreachableError(status.problem);
        throw new StartError(`${member}: ${status.problem}`);
      } catch (error) {
        end ??= Date.now() + RESTART_MS;
        if (!(error instanceof UnreachableError) || Date.now() > end) throw error;
      }
    }
  }

  /** The bucket as each endpoint sees it: a federation has several owners. @throws StartError */
  backups(): Promise<BackupList[]> {
    return Promise.all(this.#endpoints.map((url) => this.#fetch<BackupList>(url, '/backups')));
  }

  /**
   * Why the cluster is not healthy, or null.
   * @param members each of them must be healthy, where it has an endpoint of its own
   * @param ignoredAlarms do not count
   */
  async illness(
    members: readonly string[],
    ignoredAlarms: readonly string[] = [],
    signal: AbortSignal | null = null,
  ) {
    const query = new URLSearchParams(ignoredAlarms.map((alarm) => ['exclude', alarm]));
    try {
      for (const endpoint of new Set(members.map((member) => this.#of(member)))) {
        await this.#fetch(endpoint, `/health?${query}`, { signal });
      }
      return null;
    } catch (error) {
      return messageOf(error);
    }
  }

  #of(member: string): string {
    const [only, ...others] = this.#endpoints;
    const address = this.#addresses.get(member) ?? (others.length === 0 ? only : undefined);
    if (address === undefined) throw noUrl(member);
    return address;
  }

  async #fetch<T>(endpoint: string, path: string, init: Init = {}): Promise<T> {
    const headers = { ...init.headers, authorization: `Bearer ${this.#token}` };
    const uploadMs = Math.ceil((init.body?.length ?? 0) / UPLOAD_BYTES_PER_MS);
    const timeout = AbortSignal.timeout(RESPONSE_MS + uploadMs);
    const signal = init.signal ? AbortSignal.any([timeout, init.signal]) : timeout;
    try {
      const response = await this.#send(endpoint + path, { ...init, headers, signal });
      if (response.ok) return JSON.parse(await response.text()) as T;
      const error = await responseError(endpoint, response);
      throw DOWN.has(response.status) ? new UnreachableError(error.message) : error;
    } catch (error) {
      if (error instanceof StartError) throw error;
      throw new UnreachableError(`${endpoint}: ${messageOf(error)}`);
    }
  }
}

function noUrl(member: string): StartError {
  return new StartError(`--endpoint has no URL for ${member}: give those of all members`);
}
