import type { RestoreStatus, RestoreStep } from '../../api/backup/restore_step.ts';
import { openSignedTokens } from '../auth/signed_tokens.ts';
import type { MemberBindings } from '../config/bindings.ts';
import { memberConfig } from '../config/member_config.ts';
import { NOT_TO_BE_RESTORED, RestoreReceiver } from '../maintenance/restore_receiver.ts';
import type { MemberDirectory } from '../membership/member_directory.ts';
import { wipeIfReadmitted } from '../membership/readmission.ts';
import { DatabaseMigration, openDatabase } from './database.ts';
import { BEING_RESTORED, InPlaceRestore, isBeingRestored } from './in_place_restore.ts';
import type { Instance, ObjectPlatform, OpenData } from './object_platform.ts';

/** The member whose data this is. */
interface Owner extends Pick<Instance, 'server' | 'fail'> {
  /** The members as far as this one knows; null before it has joined. */
  readonly directory: MemberDirectory | null;
  readonly unavailable: { readonly reason: string } | null;
}

/** The settings and the database of a member: opens, migrates and restores them. */
export class MemberData {
  readonly #platform: ObjectPlatform;
  readonly #owner: Owner;
  #restoreReceiver: RestoreReceiver | null = null;
  /** Null if the database cannot be opened. */
  #inPlaceRestore: InPlaceRestore | null = null;

  constructor(platform: ObjectPlatform, owner: Owner) {
    this.#platform = platform;
    this.#owner = owner;
  }

  /**
   * @returns the data to start with, or why this instance runs no member
   * @throws Error if the settings are wrong or the database cannot be opened
   */
  async open(name: string, bindings: MemberBindings): Promise<OpenData | string> {
    const { ctx, sql } = this.#platform;
    const { storage } = ctx;
    const settings = memberConfig(name, bindings);
    const signedTokens = await openSignedTokens(settings.auth.tokens);
    wipeIfReadmitted(sql, storage, name);
    const migration = new DatabaseMigration(sql, storage);
    if (migration.isDue) {
      migration.begin(ctx, (reason) => this.#owner.fail(reason));
      return 'the member is starting: it migrates its data';
    }
    const disk = openDatabase(sql, storage, name, settings.quotaBackendBytes);
    const data = { settings, bindings, disk, signedTokens };
    this.#inPlaceRestore = this.#openRestore(data);
    if (isBeingRestored(disk.meta)) return BEING_RESTORED;
    if (!settings.restore) return data;
    this.#restoreReceiver = new RestoreReceiver(disk, (body) => storage.transactionSync(body));
    return 'the member is starting: it is being restored';
  }

  async alarm(): Promise<void> {
    await this.#inPlaceRestore?.alarm();
  }

  /** See durable_object.ts. @returns null, or why the chunk is rejected */
  restore(chunk: Uint8Array | null, bumpRevision?: number): string | null {
    const receiver = this.#restoreReceiver;
    return receiver ? receiver.take(chunk, bumpRevision) : NOT_TO_BE_RESTORED;
  }

  /** Takes a step of a restore in place. @throws Error if the member has no database */
  restoreInPlace(step: RestoreStep): Promise<RestoreStatus> {
    if (this.#inPlaceRestore !== null) return this.#inPlaceRestore.take(step);
    throw new Error(this.#owner.unavailable?.reason ?? 'the member is starting');
  }

  #openRestore({ settings: config, bindings, disk }: OpenData): InPlaceRestore {
    const platform = this.#platform;
    return new InPlaceRestore({
      sql: platform.sql,
      disk,
      durability: platform.ctx.storage,
      config,
      bucket: bindings.BACKUPS ?? null,
      membership: () => {
        const { members, confIndex } = this.#owner.directory ?? { ...config, confIndex: -1 };
        return { members: members.map(({ name, url }) => ({ name, url })), confIndex };
      },
      restart: (reason) => platform.restart(reason),
    });
  }
}
