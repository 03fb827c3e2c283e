import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { responseError } from '../../node/common/response_error.ts';
import { messageOf, StartError } from '../../node/common/start_error.ts';
import type {
  Backup,
  BackupDeletion,
  BackupList,
  BackupPage,
} from '../../shared/api/backup/backup.ts';
import type {
  DataSummary,
  RestoredMember,
  RestoreStatus,
} from '../../shared/api/backup/restore_step.ts';
import { SnapshotStream } from '../../shared/api/backup/snapshot_stream.ts';
import { clusterUrl, isClusterUrl } from '../../shared/api/clusters/url.ts';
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

const EARLIER_RELEASE = 'the Worker runs an earlier release: deploy this one';

class UnreachableError extends StartError {}

/** What a restore needs to know of a named cluster. */
interface NamedView {
  readonly members: readonly unknown[];
}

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

  /** The client of a named cluster of this deployment. */
  named(name: string): DeploymentClient {
    return new DeploymentClient([clusterUrl(this.#first, name)], this.#token, this.#send);
  }

  /** Whether the directory has this cluster. It creates none of its objects. @throws StartError */
  async has(name: string): Promise<boolean> {
    type Page = { readonly clusters: readonly { readonly name: string }[] };
    const { clusters } = await this.#fetch<Page>(this.#first, `/clusters?prefix=${name}&limit=1`);
    return clusters[0]?.name === name;
  }

  /** All named clusters, with the time of their creation. @throws StartError */
  async createdClusters(): Promise<{ readonly name: string; readonly created: string }[]> {
    type Page = { clusters: { name: string; created: string }[]; next?: string };
    const all: Page['clusters'] = [];
    for (let after: string | undefined = ''; after !== undefined; ) {
      const page: Page = await this.#fetch(this.#first, `/clusters${after && `?after=${after}`}`);
      all.push(...page.clusters);
      after = page.next;
    }
    return all;
  }

  /** Whether a snapshot of this cluster leaves out named ones. An earlier release does not tell. */
  async omitsClusters(): Promise<boolean> {
    if (isClusterUrl(this.#first)) return false;
    const ask = (url: string) =>
      this.#fetch<{ namedClusters: boolean }>(url, '/snapshot?omitted').catch(() => null);
    const urls = this.#addresses.size === 0 ? this.#endpoints : new Set(this.#addresses.values());
    const replies = await Promise.all([...urls].map(ask));
    return replies.some((reply) => reply?.namedClusters);
  }

  /** Takes over a named cluster of a lost Worker. @returns null if it is deleted */
  async prepare(query: Query, options: object = {}): Promise<NamedView | null> {
    const path = `/restore?${new URLSearchParams(query)}`;
    const init = { method: 'PUT', body: JSON.stringify(options) };
    const send = () => this.#fetch<{ cluster: NamedView | null }>(this.#first, path, init);
    return (await whileUnreachable(send)).cluster;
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
      // Without data, a member lists the founders and a removed one its successors, who may be out.
      const removed = found.filter(({ isOut }) => isOut).map(({ name }) => name);
      const isStale = ({ members }: RestoreStatus) =>
        members.length === 0 || members.some(({ name }) => removed.includes(name));
      const [newest] = found.toSorted(
        (a, b) => b.membersIndex - a.membersIndex || +isStale(a) - +isStale(b),
      );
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
        // An object that only the variables list has no data, and points to the members.
        if (lastEntry === undefined && status.isOut) continue;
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
      yield* chunksOf(response);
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

  /** Null if the member cannot tell: damage is a reason for a restore, and must not prevent it. */
  async data(member: string): Promise<DataSummary | null> {
    const init = { headers: { 'x-etcd-endpoint': member } };
    const asked = this.#fetch<RestoreStatus[]>(this.#of(member), '/restore?data', init);
    return (await asked.catch(() => []))[0]?.data ?? null;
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
    return whileUnreachable(async () => {
      const status = await this.#fetch<RestoreStatus>(this.#of(member), path, init);
      if (status.problem === null) return status;
      // The gateway reports a member that it cannot reach by a status without members.
      if (status.members.length === 0) throw new UnreachableError(status.problem);
      throw new StartError(`${member}: ${status.problem}`);
    });
  }

  /** The bucket as each endpoint sees it: a federation has several owners. @throws StartError */
  backups(): Promise<BackupList[]> {
    return Promise.all(this.#endpoints.map((url) => this.#fetch<BackupList>(url, '/backups')));
  }

  /** The same for each endpoint of these members. One list may fail without the others. */
  backupsAt(members: readonly string[]): Promise<BackupList>[] {
    const endpoints = new Set(members.map((member) => this.#of(member)));
    return [...endpoints].map((url) => this.#fetch<BackupList>(url, '/backups'));
  }

  /** A backup of any cluster in the bucket. @throws StartError */
  async backup(name: string): Promise<Backup | undefined> {
    const path = `/backups?${new URLSearchParams({ name })}`;
    const { backups } = await this.#fetch<BackupList>(this.#first, path);
    return backups.find((backup) => backup.name === name);
  }

  /** Deletes the backups of this named cluster, once it is deleted. @throws StartError */
  deleteBackups({ isDryRun = false } = {}): Promise<BackupDeletion> {
    return this.#fetch(this.#first, `/backups?dry-run=${isDryRun}`, { method: 'DELETE' });
  }

  /** The bytes of a small backup. @throws StartError */
  content(name: string): Promise<Uint8Array> {
    const path = `/backups?${new URLSearchParams({ name, content: 'true' })}`;
    return this.#fetch(this.#first, path, {}, (response) => buffer(chunksOf(response)));
  }

  /**
   * The chunks of a backup of any size.
   * @param jurisdiction of its bucket, if that is not the cluster's own @throws Error
   */
  async *chunks(name: string, jurisdiction?: string): AsyncGenerator<Uint8Array> {
    const query = { name, content: 'true', ...(jurisdiction && { jurisdiction }) };
    const url = `${this.#first}/backups?${new URLSearchParams(query)}`;
    const headers = { authorization: `Bearer ${this.#token}` };
    const ending = new AbortController();
    const stall = setTimeout(
      () => ending.abort(new Error('the download has stalled')),
      RESPONSE_MS,
    );
    try {
      const response = await this.#send(url, { headers, signal: ending.signal });
      if (!response.ok) throw await responseError(this.#first, response);
      const file = new SnapshotStream();
      for await (const bytes of chunksOf(response)) {
        stall.refresh();
        yield* file.push(bytes);
      }
      yield* file.finish();
    } finally {
      clearTimeout(stall);
      ending.abort();
    }
  }

  /** All backups in one bucket of the deployment. @throws StartError */
  async bucket(jurisdiction?: string): Promise<BackupPage> {
    const backups: Backup[] = [];
    const query = new URLSearchParams({ all: 'true', ...(jurisdiction && { jurisdiction }) });
    for (;;) {
      const page = await this.#fetch<BackupPage>(this.#first, `/backups?${query}`);
      if (!page.worker) throw new StartError(EARLIER_RELEASE);
      backups.push(...page.backups);
      if (page.cursor === undefined) return { ...page, backups };
      query.set('cursor', page.cursor);
    }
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

  get #first(): string {
    return must(this.#endpoints[0], 'an endpoint');
  }

  #of(member: string): string {
    const [only, ...others] = this.#endpoints;
    const address = this.#addresses.get(member) ?? (others.length === 0 ? only : undefined);
    if (address === undefined) throw noUrl(member);
    return address;
  }

  async #fetch<T>(
    endpoint: string,
    path: string,
    init: Init = {},
    read = async (response: Response) => JSON.parse(await response.text()) as T,
  ): Promise<T> {
    const headers = { ...init.headers, authorization: `Bearer ${this.#token}` };
    const uploadMs = Math.ceil((init.body?.length ?? 0) / UPLOAD_BYTES_PER_MS);
    const timeout = AbortSignal.timeout(RESPONSE_MS + uploadMs);
    const signal = init.signal ? AbortSignal.any([timeout, init.signal]) : timeout;
    try {
      const response = await this.#send(endpoint + path, { ...init, headers, signal });
      if (response.ok) return await read(response);
      const error = await responseError(endpoint, response);
      if (response.status === 405 && init.method === 'DELETE')
        throw new StartError(EARLIER_RELEASE);
      throw DOWN.has(response.status) ? new UnreachableError(error.message) : error;
    } catch (error) {
      if (error instanceof StartError) throw error;
      throw new UnreachableError(`${endpoint}: ${messageOf(error)}`);
    }
  }
}

async function* chunksOf({ body }: Response): AsyncGenerator<Uint8Array> {
  const reader = must(body, 'a body').getReader();
  for (let read = await reader.read(); !read.done; read = await reader.read()) yield read.value;
}

async function whileUnreachable<T>(request: () => Promise<T>): Promise<T> {
  for (let end: number | undefined; ; await sleep(RETRY_MS)) {
    try {
      return await request();
    } catch (error) {
      end ??= Date.now() + RESTART_MS;
      if (!(error instanceof UnreachableError) || Date.now() > end) throw error;
    }
  }
}

function noUrl(member: string): StartError {
  return new StartError(`--endpoint has no URL for ${member}: give those of all members`);
}
