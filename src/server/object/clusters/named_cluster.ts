import { AS_ROOT, type Call } from '../../../shared/api/auth/admission.ts';
import {
  backupOwner,
  deletionMarkName,
  listBackups,
  ownBackupsAfterMs,
} from '../../../shared/api/backup/backup.ts';
import type { CallReply, MemberRpc } from '../../../shared/api/call.ts';
import type {
  ClusterDefinition,
  FoundingMember,
  InexactKeys,
} from '../../../shared/api/clusters/definition.ts';
import {
  type DirectoryRecord,
  type DirectoryRequest,
  findRequest,
  NEVER_DELETED,
  type RegisteredCluster,
  readRecords,
  readRegistration,
  registerRequest,
  releaseRequest,
  removeRequest,
  updateRequest,
} from '../../../shared/api/clusters/directory.ts';
import {
  clusterPath,
  FIRST_MEMBER,
  type ObjectRole,
  roleOf,
} from '../../../shared/api/clusters/objects.ts';
import { changeLimits } from '../../../shared/api/clusters/options.ts';
import type {
  ClusterReply,
  ClusterRequest,
  MemberDescription,
} from '../../../shared/api/clusters/request.ts';
import { bucketIn, objectsIn } from '../../../shared/api/placement/jurisdiction.ts';
import type { HostLocation } from '../../../shared/api/placement/location.ts';
import { readReplicas, replicaLocations } from '../../../shared/api/placement/replicas.ts';
import { replicaStub, wipeReplicas } from '../../../shared/api/replica_pool.ts';
import { limits } from '../../../shared/config.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import { EnvReader } from '../../../shared/lib/env_reader.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import type { DeploymentAccess, NamedEnvironment } from '../../member/environment.ts';
import { databaseClock } from '../../member/platform/database_clock.ts';
import { DEFINITION_ROW, hasDatabase, recordName } from '../../member/platform/object_name.ts';
import { outlastReadLeases } from '../../member/read_lease/lease_wait.ts';
import type { RunningMember } from '../../member/running_member.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { currentAuth } from '../../state/auth/initial_auth.ts';
import { hasReadLeases } from '../../state/seal.ts';
import { TABLES } from '../../state/store/table_store.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import type { Sql } from '../../storage/sql.ts';
import { SqlTableStore } from '../../storage/sql_table_store.ts';
import { clusterVariables, jurisdictionOf } from './cluster_variables.ts';
import { hashUsers } from './hash_users.ts';
import { KeyCopy, LEAST_KEY } from './key_copy.ts';
import { askDirectory, callOther, deploymentAccess } from './other_cluster.ts';

/** The row of a member that is being deleted: for the first one, the names of the others. */
const DELETION_ROW = 'deletion';
/** The row of a first member that must still send the definition to the others. */
const FOUNDING_ROW = 'founding';
/** The row of the first member of a copy with the key at which it continues. */
const COPY_ROW = 'copyFrom';
/** That row after the last key. Other members may serve clients from then on. */
const COPIED = 'all keys';
/** The row that counts, from step to step, the keys that the copy could not have exactly. */
const INEXACT_ROW = 'copyInexact';

/** A member that is deleted first ends the instance that runs it. */
const STOP_ATTEMPTS = 20;
const RESTART_MS = 100;

export const ABSENT = 'the cluster does not exist';

/** The part of the object around the member that a named cluster uses. */
export interface ClusterObject {
  readonly sql: Sql;
  readonly storage: Pick<DurableObjectStorage, 'sync' | 'deleteAll' | 'setAlarm'>;
  readonly bindings: MemberBindings;
  /** Calls the member of this object. */
  readonly call: Call;
  /** That member while it serves. */
  server(): Pick<RunningMember, 'environment' | 'machine'> | null;
  /** The members to which it points after its removal; otherwise null. */
  successors(): MemberDescription['members'];
  /** Those in which it has fed replicas. */
  fedLocations(): readonly HostLocation[];
  /** Stops the meter, whose next row would create the database again. */
  unloadUsage(): void;
  nowMs(): number;
  sleep(ms: number): Promise<void>;
  /** Ends this instance once the response is sent. */
  restart(reason: string): void;
}

type NamedRole = Extract<ObjectRole, { kind: 'named' }>;
type CreateRequest = Extract<ClusterRequest, { kind: 'use' | 'create' }>;

/**
 * The life of a named cluster, as one of its objects sees it. The first member decides it, one
 * request at a time: it registers the cluster in the directory before it writes its first row, and
 * records the deletion there before any member deletes rows. Another member writes its first row
 * only while the cluster is registered. So a late request cannot create a cluster that was deleted.
 */
export class NamedCluster implements NamedEnvironment {
  readonly #name: string;
  readonly #role: NamedRole;
  readonly #object: ClusterObject;
  #definition: ClusterDefinition | null;
  /** This instance runs a member, whose timers may write rows. */
  #isRunning = false;
  /** That member has the limits from before a change, and ends in a moment. */
  #isOutdated = false;
  #last: Promise<unknown> = Promise.resolve();

  /** Returns null for an object that belongs to no named cluster. */
  static of(objectName: string, object: ClusterObject): NamedCluster | null {
    const role = roleOf(objectName);
    return role.kind === 'named' ? new NamedCluster(objectName, role, object) : null;
  }

  private constructor(name: string, role: NamedRole, object: ClusterObject) {
    this.#name = name;
    this.#role = role;
    this.#object = object;
    const text = hasDatabase(object.sql) ? new MetaTable(object.sql).text(DEFINITION_ROW) : null;
    this.#definition = text === null ? null : (JSON.parse(text) as ClusterDefinition);
  }

  get definition(): ClusterDefinition | null {
    return this.#definition;
  }

  get isIncomplete(): boolean {
    return this.#definition?.source !== undefined;
  }

  get #isCopied(): boolean {
    return this.#meta.text(COPY_ROW) === COPIED;
  }

  get #isBeingDeleted(): boolean {
    return this.#definition !== null && this.#meta.text(DELETION_ROW) !== null;
  }

  /** A creation or a deletion was interrupted. Every request and an alarm continue it. */
  get isUnfinished(): boolean {
    return this.#definition !== null && !this.isFounded;
  }

  /** Whether the object has a member to run. */
  get isFounded(): boolean {
    if (this.#definition === null || this.#isBeingDeleted) return false;
    return this.#meta.number(FOUNDING_ROW) !== 1;
  }

  /** Needs only the rows of the member, which need not have started. */
  describe(usage: { readonly summary: Omit<MemberDescription, 'limits' | 'bytes'> }): ClusterReply {
    const definition = this.#definition;
    if (definition === null) return { outcome: 'absent' };
    const { databaseBytes: bytes } = this.#object.sql;
    const { isIncomplete } = this;
    const successors = this.#object.successors();
    const own = { limits: definition.limits, bytes, ...usage.summary, isIncomplete };
    const description = successors ? { ...own, members: successors, isRemoved: true } : own;
    return { outcome: 'described', ownBackupsAfterMs: ownBackupsAfterMs(definition), description };
  }

  /** The variables for the member; null if there is none to run. */
  start(): MemberBindings | null {
    if (this.#definition === null || !this.isFounded) return null;
    this.#isRunning = true;
    return clusterVariables(this.#object.bindings, this.#definition);
  }

  /**
   * Handles one request after the other, and first completes a deletion. It never throws.
   * @param members the current members of the cluster
   */
  handle(request: ClusterRequest, members: readonly string[]): Promise<ClusterReply> {
    const reply = this.#last.then(async () => {
      try {
        return await this.#handle(request, members);
      } catch (error) {
        return { outcome: 'failed', reason: messageOf(error) } as const;
      }
    });
    this.#last = reply;
    return reply;
  }

  async #handle(request: ClusterRequest, members: readonly string[]): Promise<ClusterReply> {
    if (this.#isBeingDeleted) {
      if (this.#isRunning) return { outcome: 'stopping' };
      await this.#completeDeletion();
    }
    const definition = this.#definition;
    switch (request.kind) {
      case 'join':
        return this.#join(request.definition);
      case 'use':
      case 'create':
        return definition === null ? this.#create(request) : this.#found(definition);
      case 'delete':
        if (request.unlessCopied && definition?.createdMs === request.createdMs && this.#isCopied) {
          return { outcome: 'exists', definition };
        }
        return this.#delete(request.createdMs, members);
      case 'changeLimits': {
        if (definition?.createdMs !== request.createdMs) return { outcome: 'absent' };
        if (!this.#isRunning) return interrupted(definition.name);
        const isQuestion = Object.keys(request.limits).length === 0;
        if (isQuestion && this.#isOutdated) return { outcome: 'stopping' };
        const changed = {
          ...definition,
          ...request.inherited,
          limits: changeLimits(definition.limits, request.limits),
        };
        await this.#share(changed, members);
        return this.#join(changed);
      }
      case 'copy':
        if (definition?.createdMs !== request.createdMs) return { outcome: 'absent' };
        return this.#copy(definition, members);
      case 'users':
        return { outcome: 'users', auth: currentAuth(this.#server.machine.auth) };
      case 'describe':
        return definition === null ? { outcome: 'absent' } : this.#found(definition);
    }
  }

  /** @throws Error unless the member serves */
  get #server() {
    const server = this.#object.server();
    if (server === null) throw new Error('the member does not serve');
    return server;
  }

  /** Copies some keys. After the last ones it opens the cluster to clients. @throws Error */
  async #copy(definition: ClusterDefinition, members: readonly string[]): Promise<ClusterReply> {
    const { source, ...rest } = definition;
    if (source === undefined) return this.#started(definition);
    const { bindings, call } = this.#object;
    const path = clusterPath(this.#role.deployment, source.name);
    const other = { path, members: source.members, jurisdiction: definition.jurisdiction };
    const from: Call = (...args) => callOther(bindings, other, ...args);
    const copy = new KeyCopy(source, from, call, this.#server.environment.config);
    const next = this.#isCopied ? null : await copy.run(this.#meta.text(COPY_ROW) ?? LEAST_KEY);
    this.#meta.set(COPY_ROW, next ?? COPIED);
    const earlier = JSON.parse(this.#meta.text(INEXACT_ROW) ?? '{}') as Partial<InexactKeys>;
    const ended = copy.losses.ended + (earlier.ended ?? 0);
    const guessed = copy.losses.guessed + (earlier.guessed ?? 0);
    const inexact = ended + guessed > 0 && { ended, guessed };
    if (inexact) this.#meta.set(INEXACT_ROW, JSON.stringify(inexact));
    if (next !== null) return this.#started(definition);
    const complete = { ...rest, ...(inexact && { inexact }) };
    await this.#share(complete, members);
    const reply = await this.#join(complete);
    // The first backup is due now, and a leader that has fallen asleep has no alarm for it.
    await call('/v3/cluster/member/list', '{"linearizable":true}', AS_ROOT);
    return reply;
  }

  /** Follows the definition that the first member has decided. */
  async #join(definition: ClusterDefinition): Promise<ClusterReply> {
    const own = this.#definition;
    if (own === null && (await this.#findRegistered(definition.createdMs)) === null) {
      return { outcome: 'absent' };
    }
    if (own !== null && own.createdMs !== definition.createdMs) {
      return { outcome: 'failed', reason: 'the member belongs to another cluster of this name' };
    }
    if (JSON.stringify(definition) !== JSON.stringify(own)) {
      await this.#save(definition);
      const hasOtherLimits = JSON.stringify(definition.limits) !== JSON.stringify(own?.limits);
      if (this.#isRunning && hasOtherLimits) {
        this.#isOutdated = true;
        this.#object.restart('the limits have changed');
      }
    }
    return this.#started(definition);
  }

  async #create({ kind, plan, copy }: CreateRequest): Promise<ClusterReply> {
    const { cluster: name, member } = this.#role;
    if (member !== FIRST_MEMBER) return { outcome: 'absent' };
    const { members, jurisdiction, limits, auth } = plan;
    const isExplicit = kind === 'create' && ({ isExplicit: true } as const);
    const record = { createdMs: this.#object.nowMs(), members, jurisdiction, ...isExplicit };
    const register = async (deletion: string) => {
      const reply = await this.#askDirectory(registerRequest(name, record, deletion));
      return { ...readRegistration(reply.body), featureLevel: reply.featureLevel ?? 0 };
    };
    let known = await register(NEVER_DELETED);
    if (known.record === null && kind === 'create') {
      // Within its jurisdiction this object carries out the deletion, and so has completed it.
      if (known.remains !== null && known.remains.jurisdiction !== jurisdiction) {
        return { outcome: 'failed', reason: 'its deletion has not ended: repeat the request' };
      }
      // A token has only the second of its issue, and one from that of the deletion is invalid.
      const sinceMs = this.#object.nowMs() - Math.floor((known.deletedMs ?? 0) / 1_000) * 1_000;
      if (sinceMs < 1_000) await this.#object.sleep(Math.min(1_000 - sinceMs, 1_000));
      known = await register(known.deletion);
    }
    if (known.record === null) return { outcome: 'wasDeleted', deletedMs: known.deletedMs ?? 0 };
    if (known.record.jurisdiction !== jurisdiction) {
      return { outcome: 'elsewhere', jurisdiction: known.record.jurisdiction };
    }
    // The object may have ended between its registration and its first row, or lost its database.
    const { createdMs, members: registered } = known.record;
    const kept = createdMs === record.createdMs ? null : await this.#askOthers(known.record, plan);
    if (!kept && known.record.isExplicit && !isExplicit) return interrupted(name);
    const definition: ClusterDefinition = kept ?? {
      name,
      createdMs,
      members: registered,
      jurisdiction,
      replacedMs: known.deletedMs,
      compacts: true,
      featureLevel: known.featureLevel,
      limits,
      auth: copy ? copy.auth : auth && (await hashUsers(auth)),
      ...(copy && { source: copy.source }),
    };
    const isAlone = definition.members.length === 1;
    if (!isAlone) this.#meta.set(FOUNDING_ROW, 1);
    await this.#save(definition);
    return isAlone ? this.#started(definition) : this.#found(definition);
  }

  /**
   * The definition that another member has, which creates nothing for a `use`. It lists all who
   * are registered, so that this one founds no cluster without them. @throws Error
   */
  async #askOthers(
    { createdMs, members, jurisdiction }: DirectoryRecord,
    plan: CreateRequest['plan'],
  ): Promise<ClusterDefinition | null> {
    for (const { name } of members.filter((each) => each.name !== FIRST_MEMBER)) {
      const reply = await this.#member(name, members, jurisdiction).cluster({ kind: 'use', plan });
      if (reply.outcome === 'failed') throw new Error(`${name}: ${reply.reason}`);
      if ('definition' in reply && reply.definition.createdMs === createdMs) {
        return { ...reply.definition, members };
      }
    }
    return null;
  }

  /**
   * Lets the other members found the cluster together with this one. All must have the same
   * definition, so this one keeps it until they have it.
   */
  async #found(definition: ClusterDefinition): Promise<ClusterReply> {
    if (!this.#isRunning) {
      // Members that wait for this one stay awake, so it continues if nobody repeats the request.
      await this.#object.storage.setAlarm(this.#object.nowMs() + limits.wakeRetryMs);
      await this.#share(
        definition,
        definition.members.map(({ name }) => name),
      );
      this.#meta.set(FOUNDING_ROW, 0);
    }
    return this.#started(definition);
  }

  /** The object runs the member after the first of these replies. */
  #started(definition: ClusterDefinition): ClusterReply {
    const outcome = this.#isRunning ? 'exists' : 'created';
    this.#isRunning = true;
    return { outcome, definition };
  }

  /**
   * Prepares an object that becomes a further member. The directory knows it before it has rows, so
   * that a deletion finds them, and the gateway finds the member if the first one is unreachable.
   * @throws Error
   */
  async addMember(added: FoundingMember): Promise<void> {
    const definition = this.#definition;
    if (definition === null) return;
    const registered = await this.#findRegistered(definition.createdMs);
    if (registered === null) throw new Error(ABSENT);
    const others = registered.members.filter(({ name }) => name !== added.name);
    await this.#askDirectory(updateRequest(registered, [...others, added]));
    await this.#share(definition, [added.name], [added]);
  }

  get access(): DeploymentAccess {
    return deploymentAccess(this.#object.bindings, this.#role);
  }

  /** @param places where the platform should create the objects that do not exist yet */
  async #share(
    definition: ClusterDefinition,
    members: readonly string[],
    places = definition.members,
  ): Promise<void> {
    const others = members.filter((member) => member !== this.#role.member);
    await Promise.all(
      others.map(async (member) => {
        const reply = await this.#member(member, places).cluster({ kind: 'join', definition });
        if (reply.outcome === 'created' || reply.outcome === 'exists') return;
        const reason = reply.outcome === 'failed' ? reply.reason : `it is ${reply.outcome}`;
        throw new Error(`${member}: ${reason}`);
      }),
    );
  }

  async #delete(createdMs: number, members: readonly string[]): Promise<ClusterReply> {
    if (this.#definition === null) {
      // The object may have ended between its registration and its first row.
      const isFirst = this.#role.member === FIRST_MEMBER;
      const registered = isFirst ? await this.#findRegistered(createdMs) : null;
      if (registered !== null) await this.#unregister(registered, false);
      return { outcome: 'absent' };
    }
    if (this.#definition.createdMs !== createdMs) return { outcome: 'absent' };
    const { storage, nowMs } = this.#object;
    this.#meta.set(DELETION_ROW, JSON.stringify(members));
    if (this.#isRunning) {
      // The next instance deletes the rows, because it runs no member that could write others at
      // the same time. The alarm starts it if nobody repeats the request.
      await storage.setAlarm(nowMs() + limits.wakeRetryMs);
      await storage.sync();
      this.#object.restart('the cluster is being deleted');
      return { outcome: 'stopping' };
    }
    await this.#completeDeletion();
    return { outcome: 'absent' };
  }

  /** Deletes the rows of all members. An alarm repeats it if it fails. @throws Error */
  async #completeDeletion(): Promise<void> {
    const { storage, nowMs } = this.#object;
    await storage.setAlarm(nowMs() + limits.wakeRetryMs);
    const readLeasesEnded = this.#outlastReadLeases();
    const { createdMs = 0, jurisdiction = null } = this.#definition ?? {};
    const isFirst = this.#role.member === FIRST_MEMBER;
    if (isFirst) {
      const registered = await this.#findRegistered(createdMs);
      if (registered !== null) {
        // Also those that were removed, or not added completely.
        const names = [...this.#otherMembers, ...registered.members.map(({ name }) => name)];
        this.#meta.set(DELETION_ROW, JSON.stringify([...new Set(names)]));
        await storage.sync();
        await this.#unregister(registered, true);
      }
      await Promise.all(this.#otherMembers.map((other) => this.#deleteMember(other, createdMs)));
      await this.#wipeReplicas();
      await this.#markBackups();
    }
    await this.#wipeFormerReplicas();
    await readLeasesEnded;
    if (isFirst)
      await this.#askDirectory(releaseRequest(this.#role.cluster, { createdMs, jurisdiction }));
    this.#object.unloadUsage();
    // This deletes the alarm as well.
    await storage.deleteAll();
    this.#definition = null;
  }

  /**
   * Records the deletion beside the backups, now that no member saves another one. The backup of
   * the directory may be a day old when the Worker is lost. @throws Error
   */
  async #markBackups(): Promise<void> {
    const { bindings, nowMs } = this.#object;
    const { jurisdiction = null } = this.#definition ?? {};
    const bucket = bucketIn(bindings, jurisdiction, jurisdictionOf(bindings));
    const cluster = clusterPath(this.#role.deployment, this.#role.cluster);
    if (!bucket || (await listBackups(bucket, cluster)).length === 0) return;
    const owner = backupOwner(bindings.MEMBER, jurisdiction);
    await bucket.put(deletionMarkName(cluster, nowMs(), owner), EMPTY_BYTES);
  }

  /** @throws Error */
  #wipeReplicas(locations = this.#replicaLocations): Promise<void> {
    const { bindings } = this.#object;
    const { jurisdiction = null } = this.#definition ?? {};
    const cluster = clusterPath(this.#role.deployment, this.#role.cluster);
    return wipeReplicas(locations, (location) =>
      replicaStub(bindings.MEMBER, { cluster, location, number: 0 }, jurisdiction),
    );
  }

  /**
   * Wipes those that this member has fed in locations that are no longer allowed. A failure does
   * not count, because removing a location is how an operator gets past one that does not respond.
   */
  async #wipeFormerReplicas(): Promise<void> {
    const fed = this.#object.fedLocations();
    const former = fed.filter((location) => !this.#replicaLocations.includes(location));
    await this.#wipeReplicas(former).catch(() => {});
  }

  get #replicaLocations(): readonly HostLocation[] {
    const read = new EnvReader<keyof MemberBindings>(this.#object.bindings);
    return replicaLocations(readReplicas(read, true), this.#definition?.jurisdiction ?? null);
  }

  /** No copy may answer from the keys once a new cluster can have the name. */
  #outlastReadLeases(): Promise<void> | null {
    const { sql } = this.#object;
    if (!hasReadLeases(new SqlTableStore(sql, this.#meta, TABLES))) return null;
    const setTimer = (callback: () => void, ms: number) =>
      inBackground(this.#object.sleep(ms).then(callback));
    return outlastReadLeases({ databaseClockMs: databaseClock(sql), setTimer });
  }

  /** Those that the deletion has on record. */
  get #otherMembers(): readonly string[] {
    const names = JSON.parse(this.#meta.text(DELETION_ROW) ?? '[]') as readonly string[];
    return names.filter((name) => name !== this.#role.member);
  }

  /** A member that runs first ends its instance, so a call may be lost. */
  async #deleteMember(member: string, createdMs: number): Promise<void> {
    for (let attempt = 1; attempt <= STOP_ATTEMPTS; attempt++) {
      const request = { kind: 'delete', createdMs } as const;
      const reply = await this.#member(member)
        .cluster(request)
        .catch(() => null);
      if (reply?.outcome === 'absent') return;
      await this.#object.sleep(RESTART_MS);
    }
    throw new Error(`${member} could not be deleted`);
  }

  get #meta(): MetaTable {
    return new MetaTable(this.#object.sql);
  }

  async #save(definition: ClusterDefinition): Promise<void> {
    recordName(this.#meta, this.#name);
    this.#meta.set(DEFINITION_ROW, JSON.stringify(definition));
    await this.#object.storage.sync();
    this.#definition = definition;
  }

  #member(
    name: string,
    places: readonly FoundingMember[] = [],
    jurisdiction = this.#definition?.jurisdiction ?? null,
  ): Pick<MemberRpc, 'cluster'> {
    const { MEMBER } = this.#object.bindings;
    const { deployment, cluster } = this.#role;
    const { location = null } = places.find((member) => member.name === name) ?? {};
    const hint = location === null ? {} : { locationHint: location };
    const path = `${clusterPath(deployment, cluster)}/${name}`;
    return objectsIn(MEMBER, jurisdiction).getByName(path, hint);
  }

  /** The cluster in the directory; null if it was deleted, even if another one has its name. */
  async #findRegistered(createdMs: number): Promise<RegisteredCluster | null> {
    const { body } = await this.#askDirectory(findRequest(this.#role.cluster));
    const [found] = readRecords(body);
    return found?.createdMs === createdMs ? found : null;
  }

  async #unregister(registered: RegisteredCluster, hasRemains: boolean): Promise<void> {
    await this.#askDirectory(removeRequest(registered, this.#object.nowMs(), hasRemains));
  }

  #askDirectory(request: DirectoryRequest): Promise<CallReply> {
    const object = this.#object;
    return askDirectory(object.bindings, this.#role.deployment, request, (ms) => object.sleep(ms));
  }
}

function interrupted(name: string): ClusterReply {
  const reason = `its creation was interrupted: repeat PUT /clusters/${name}`;
  return { outcome: 'failed', reason };
}
