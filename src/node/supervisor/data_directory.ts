import { randomBytes } from 'node:crypto';
import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import type { RestoredMember } from '../../shared/api/backup/restore_step.ts';
import { StartError, systemCode } from '../common/start_error.ts';
import { ownerAdvice } from './owner_advice.ts';

/**
 * The decisions of the first start on a data directory, kept in cluster.json. Member ids are
 * derived from the ports of the first start, so the record keeps them when later starts use others.
 */
export interface ClusterRecord {
  readonly version: 1;
  readonly name: string;
  readonly size: number;
  readonly ports: readonly number[];
  /** The token of a restored cluster. For any other cluster the name is the token. */
  readonly token?: string;
  /** Members that the cluster has removed. Other programs may use their ports. */
  readonly removed?: readonly string[];
}

/** A member that joined a cluster, kept in member.json: the results of its first start. */
export interface MemberRecord {
  readonly version: 1;
  readonly cluster: string;
  readonly name: string;
  readonly port: number;
  /** The member's own port, if a separate client port also serves gRPC. */
  readonly peerPort?: number;
  readonly peerUrl: string;
  /** Names and peer URLs of the other members when this one was added. */
  readonly peers: readonly (readonly [string, string])[];
  readonly secret: string;
}

/** The identity of a standalone member, kept in separate.json. */
export interface StandaloneRecord {
  readonly version: 1;
  readonly cluster: string;
  readonly name: string;
}

/** A restore that the next start of `edgetcd member` finishes, kept in restore.json. */
export interface RestoreRecord {
  readonly version: 1;
  /** The same for all members that are restored from the same file. */
  readonly id: string;
  /** Null: the start names the member. */
  readonly name: string | null;
  /** The founders. Null: the member alone, at the peer URL of its start. */
  readonly members: readonly RestoredMember[] | null;
  readonly token: string;
  readonly bumpRevision: number;
  readonly skipHashCheck: boolean;
}

/** One of these files identifies the databases in a directory. No member starts without it. */
const RECORDS = ['cluster.json', 'member.json', 'separate.json'] as const;
/** Contains the command of a restore, from before its first change until it is complete. */
const RESTORING = 'restoring';
/** Exists if the last start had --force-new-cluster. */
const FORCED = 'forced';
/** The files of {@link DirectoryLock}, which may outlive a killed process. */
const LOCK_FILE = /^lock($|\.)/;
/** What file systems keep at the root of a volume. It belongs to them, so a restore leaves it. */
const OF_VOLUME = ['lost+found', '.snapshot', '.snapshots', '.zfs'];
/** The directory of the private sockets of members with TLS. */
export const SOCKETS = '.sockets';
/** The directory that the runtime creates inside a member's directory. */
export const DATABASES = 'edgetcd-EtcdMember';

/** The files of a local cluster, apart from the members' own databases. */
export class DataDirectory {
  readonly path: string;

  constructor(path: string) {
    this.path = path;
  }

  /**
   * Creates the directory, accessible only to its owner like etcd's. @returns false if it exists
   * @throws StartError, also if this process may not write there
   */
  create(): boolean {
    this.rejectEtcdDirectory();
    try {
      const isNew = mkdirSync(this.path, { recursive: true, mode: 0o700 }) !== undefined;
      accessSync(this.path, constants.R_OK | constants.W_OK | constants.X_OK);
      return isNew;
    } catch (error) {
      const code = systemCode(error) ?? String(error);
      const problem = `cannot create or write the data directory ${this.path}: ${code}`;
      throw new StartError(problem + ownerAdvice(code, this.path));
    }
  }

  /** Whether the directory is empty, or has only the remains of an interrupted restore. */
  isFree(): boolean {
    // A killed member leaves its sockets, and `rm -r *` does too.
    const names = this.entries().filter((name) => !LOCK_FILE.test(name) && name !== SOCKETS);
    return names.length === 0 || names.includes(RESTORING);
  }

  /**
   * Prevents any start on this directory until {@link endRestore}, even before the lock is
   * acquired.
   * @returns false if an earlier restore has not ended
   */
  announceRestore(command: string): boolean {
    if (existsSync(join(this.path, RESTORING))) return false;
    this.replace(RESTORING, `${command}\n`, 0o600);
    return true;
  }

  /** Empties the directory, which must be free and locked. */
  beginRestore(command: string): void {
    this.replace(RESTORING, `${command}\n`, 0o600);
    this.clearRestore();
  }

  /** Removes the files of a restore, which still has to be ended. */
  clearRestore(): void {
    for (const name of this.entries()) {
      if (LOCK_FILE.test(name) || name === RESTORING) continue;
      rmSync(join(this.path, name), { recursive: true, force: true });
    }
  }

  /** Ends a restore that is complete, or whose files have been removed. */
  endRestore(): void {
    rmSync(join(this.path, RESTORING), { force: true });
  }

  /**
   * Rejects the remains of an interrupted restore, whose members would each begin with a different
   * state. @throws StartError
   */
  checkComplete(): void {
    const command = readIfExists(join(this.path, RESTORING))?.trim();
    if (command !== undefined) {
      throw new StartError(
        `the restore into ${this.path} was interrupted; nothing can start on it. Repeat it:\n${command}`,
      );
    }
    const [member] = this.members;
    if (this.isRecorded || member === undefined) return;
    throw new StartError(
      `${this.path} has a database of ${member}, but no ${RECORDS[0]}: a restore was interrupted, ` +
        'or the file was removed. Put the file back, or empty the directory and restore again',
    );
  }

  /** The names of the members that have a database here. */
  get members(): string[] {
    return this.entries().filter((name) => existsSync(join(this.path, name, DATABASES)));
  }

  /** The name of the cluster in any of the records, or null. @throws StartError */
  get clusterName(): string | null {
    return this.readRecord()?.name ?? (this.readMember() ?? this.readStandalone())?.cluster ?? null;
  }

  /** The snapshot that a member installs before it starts. */
  get snapshotPath(): string {
    return join(this.path, 'restore.snapshot');
  }

  /** The snapshot of the member's own data, while --force-new-cluster installs it. */
  get ownSnapshotPath(): string {
    return join(this.path, 'force.snapshot');
  }

  /** @throws StartError */
  readRestore(): RestoreRecord | null {
    return this.readJson('restore.json', isRestoreRecord);
  }

  writeRestore(record: RestoreRecord): void {
    this.replace('restore.json', `${JSON.stringify(record, null, 2)}\n`, 0o600);
  }

  /** The removal is durable, because a second installation would undo the member's later writes. */
  removeRestore(): void {
    rmSync(join(this.path, 'restore.json'), { force: true });
    this.sync();
    rmSync(this.snapshotPath, { force: true });
  }

  get wasForced(): boolean {
    return existsSync(join(this.path, FORCED));
  }

  recordForced(isForced: boolean): void {
    if (isForced === this.wasForced) return;
    if (isForced) this.replace(FORCED, '', 0o600);
    else rmSync(join(this.path, FORCED));
    this.sync();
  }

  /** The directory of a member's databases. */
  memberPath(member: string): string {
    return join(this.path, member);
  }

  /** The record of the first start, or null in a new directory. @throws StartError */
  readRecord(): ClusterRecord | null {
    return this.readJson('cluster.json', isClusterRecord);
  }

  /** The record of a member that joined a cluster, or null. @throws StartError */
  readMember(): MemberRecord | null {
    return this.readJson('member.json', isMemberRecord);
  }

  /** The record of a standalone member, or null. @throws StartError */
  readStandalone(): StandaloneRecord | null {
    return this.readJson('separate.json', isStandaloneRecord);
  }

  writeStandalone(record: StandaloneRecord): void {
    this.replace('separate.json', `${JSON.stringify(record, null, 2)}\n`, 0o600);
  }

  writeMember(record: MemberRecord): void {
    this.replace('member.json', `${JSON.stringify(record, null, 2)}\n`, 0o600);
  }

  writeRecord(record: ClusterRecord): void {
    this.replace('cluster.json', `${JSON.stringify(record, null, 2)}\n`, 0o600);
  }

  /** The secret that authenticates the members to each other, generated at the first start. */
  peerSecret(): string {
    const kept = readIfExists(join(this.path, 'peer.secret'))?.trim();
    if (kept !== undefined && kept !== '') return kept;
    const secret = randomBytes(32).toString('hex');
    this.replace('peer.secret', `${secret}\n`, 0o600);
    return secret;
  }

  /** The file contains only the number, so that `kill -9 $(cat m1.pid)` works. */
  writePid(member: string, pid: number): void {
    this.replace(`${member}.pid`, `${pid}\n`, 0o644);
  }

  removePid(member: string): void {
    rmSync(join(this.path, `${member}.pid`), { force: true });
  }

  /** Rejects a data directory of etcd: the cluster would ignore its keys and begin empty. */
  rejectEtcdDirectory(): void {
    if (
      this.isRecorded ||
      !['snap', 'wal'].some((name) => existsSync(join(this.path, 'member', name)))
    ) {
      return;
    }
    const database = join(this.path, 'member', 'snap', 'db');
    throw new StartError(
      `${this.path} is a data directory of etcd. Choose another --data-dir, which begins empty, or ` +
        'bring the keys along, once etcd is stopped. For one member of a cluster, or a container, ' +
        'see docs/operation/self-hosting.md#migrating-from-etcd. For a local cluster:\n' +
        `  npm run restore -- --snapshot ${database} --skip-hash-check --data-dir ${this.path}-restored\n` +
        `  npm start -- --data-dir ${this.path}-restored`,
    );
  }

  private sync(): void {
    const directory = openSync(this.path, 'r');
    try {
      fsyncSync(directory);
    } finally {
      closeSync(directory);
    }
  }

  private get isRecorded(): boolean {
    return RECORDS.some((name) => existsSync(join(this.path, name)));
  }

  private entries(): string[] {
    try {
      return readdirSync(this.path).filter((name) => !OF_VOLUME.includes(name));
    } catch (error) {
      const code = systemCode(error);
      if (code === 'ENOENT') return [];
      const problem = `data-dir "${this.path}" could not be read: ${code}`;
      throw new StartError(problem + ownerAdvice(code, this.path));
    }
  }

  private readJson<T>(name: string, isValid: (value: unknown) => value is T): T | null {
    const path = join(this.path, name);
    const text = readIfExists(path);
    if (text === null) return null;
    let value: unknown;
    try {
      value = JSON.parse(text);
    } catch {
      value = null;
    }
    if (isValid(value)) return value;
    throw new StartError(`${path} is damaged or was written by another version of edgetcd`);
  }

  /** Writes a temporary file and renames it, so that a crash leaves the old file or the new one. */
  private replace(name: string, text: string, mode: number): void {
    const path = join(this.path, name);
    const temporary = `${path}.new`;
    rmSync(temporary, { force: true });
    writeFileSync(temporary, text, { mode, flag: 'wx', flush: true });
    renameSync(temporary, path);
  }
}

/** @throws StartError when the options contradict the record of the directory */
export function checkRecord(
  record: ClusterRecord,
  requested: { readonly name: string; readonly size: number },
  directory: string,
): void {
  const differs = (what: string, kept: string | number, wanted: string | number): StartError =>
    new StartError(
      `${directory} holds a cluster with ${what} ${kept}, not ${wanted}; choose another --data-dir, or start without --${what}`,
    );
  if (record.name !== requested.name) throw differs('name', record.name, requested.name);
  if (record.size !== requested.size) throw differs('size', record.size, requested.size);
}

function readIfExists(path: string): string | null {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return null;
    const code = systemCode(error) ?? String(error);
    throw new StartError(`cannot read ${path}: ${code}${ownerAdvice(code, dirname(path))}`);
  }
}

function isClusterRecord(value: unknown): value is ClusterRecord {
  if (typeof value !== 'object' || value === null) return false;
  if (!('version' in value && 'name' in value && 'size' in value && 'ports' in value)) return false;
  return (
    value.version === 1 &&
    typeof value.name === 'string' &&
    Array.isArray(value.ports) &&
    value.ports.every(Number.isInteger) &&
    value.ports.length === value.size
  );
}

function isMemberRecord(value: unknown): value is MemberRecord {
  if (typeof value !== 'object' || value === null) return false;
  const record = value as Readonly<Record<string, unknown>>;
  const texts = [record['cluster'], record['name'], record['peerUrl'], record['secret']];
  return (
    record['version'] === 1 &&
    texts.every((text) => typeof text === 'string') &&
    Number.isInteger(record['port']) &&
    Array.isArray(record['peers'])
  );
}

function isRestoreRecord(value: unknown): value is RestoreRecord {
  const { version, id, token, bumpRevision } = Object(value) as Partial<RestoreRecord>;
  const texts = [id, token].every((text) => typeof text === 'string');
  return version === 1 && texts && Number.isInteger(bumpRevision);
}

function isStandaloneRecord(value: unknown): value is StandaloneRecord {
  if (typeof value !== 'object' || value === null) return false;
  const record = value as Readonly<Record<string, unknown>>;
  const texts = [record['cluster'], record['name']];
  return record['version'] === 1 && texts.every((text) => typeof text === 'string');
}
