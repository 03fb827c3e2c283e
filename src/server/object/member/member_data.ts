import { backupOwner, saverOf } from '../../../shared/api/backup/backup.ts';
import type {
  RestoreStatus,
  RestoreStep,
  SnapshotReply,
} from '../../../shared/api/backup/restore_step.ts';
import { peerOf, recordedSuccessors } from '../../member/membership/forwarding.ts';
import { wipeIfReadmitted, wipeIfRemoved } from '../../member/membership/readmission.ts';
import type { MemberDirectory } from '../../member/peers/member_directory.ts';
import { databaseClock } from '../../member/platform/database_clock.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { memberConfig } from '../../settings/member_config.ts';
import { openSignedTokens } from '../../settings/signed_tokens.ts';
import { DatabaseMigration, openDatabase } from '../platform/database.ts';
import { doubtedLimit } from '../platform/full_database.ts';
import type { Instance, ObjectPlatform, OpenData } from '../platform/object_platform.ts';
import { BEING_RESTORED, InPlaceRestore, isBeingRestored } from '../recovery/in_place_restore.ts';
import { ReplacedState } from '../recovery/replaced_state.ts';
import { type RescueEnvironment, rescueSnapshot } from '../recovery/rescue.ts';

/** The member whose data this is. */
interface Owner extends Pick<Instance, 'server' | 'fail'> {
  /** The members as far as this one knows; null before it has joined. */
  readonly directory: MemberDirectory | null;
  readonly unavailable: { readonly reason: string } | null;
  restart(reason: string): void;
}

interface Opened {
  readonly data: OpenData;
  readonly restore: InPlaceRestore;
}

/** The settings and the database of a member: opens, migrates, saves and restores them. */
export class MemberData {
  readonly #platform: ObjectPlatform;
  readonly #owner: Owner;
  /** Null if the database cannot be opened. */
  #opened: Opened | null = null;

  constructor(platform: ObjectPlatform, owner: Owner) {
    this.#platform = platform;
    this.#owner = owner;
  }

  /**
   * @returns the data to start with, or why this instance runs no member
   * @throws Error if the settings are wrong or the database cannot be opened
   */
  async open(name: string, bindings: MemberBindings): Promise<OpenData | string> {
    const configured = memberConfig(name, bindings);
    const signedTokens = await openSignedTokens(configured.auth.tokens);
    const given = { settings: configured, bindings, signedTokens };
    return this.#platform.sql.sharingReads(() => this.#openDatabase(name, given));
  }

  async #openDatabase(name: string, given: Omit<OpenData, 'disk'>): Promise<OpenData | string> {
    const { ctx, sql } = this.#platform;
    const { storage } = ctx;
    wipeIfReadmitted(sql, storage, name);
    wipeIfRemoved(sql, storage, name);
    const migration = new DatabaseMigration(sql, storage);
    if (migration.isDue) {
      migration.begin(ctx, (reason) => this.#owner.fail(reason));
      return 'the member is starting: it migrates its data';
    }
    const { disk, limit } = await openDatabase(this.#platform.probeHost, name, given.settings);
    const settings = limit.config;
    const restart = (reason: string) => this.#platform.restart(reason);
    const data = { ...given, settings, disk, limit: doubtedLimit(limit, { sql, restart }) };
    this.#opened = { data, restore: this.#openRestore(data) };
    return settings.restore || isBeingRestored(disk.meta) ? BEING_RESTORED : data;
  }

  /** Null before the database is open. */
  get state(): OpenData['disk']['state'] | null {
    return this.#opened?.data.disk.state ?? null;
  }

  async alarm(): Promise<void> {
    await this.#opened?.restore.alarm();
  }

  /** Takes a step of a restore in place. @throws Error if the member has no database */
  restoreInPlace(step: RestoreStep): Promise<RestoreStatus> {
    return this.#open.restore.take(step);
  }

  /** The operator's snapshot. @throws Error if the member has no database */
  snapshot(): Promise<SnapshotReply> {
    return rescueSnapshot(this.#forRescue(this.#open.data));
  }

  #forRescue({ disk, settings: config, bindings }: OpenData): RescueEnvironment {
    const { after: setTimer, nextSlice } = this.#platform;
    const saver = () => saverOf(backupOwner(bindings.MEMBER, config.jurisdiction), config.cluster);
    return { disk, config, saver, server: () => this.#owner.server, setTimer, nextSlice };
  }

  get #open(): Opened {
    if (this.#opened !== null) return this.#opened;
    throw new Error(this.#owner.unavailable?.reason ?? 'the member is starting');
  }

  #openRestore(data: OpenData): InPlaceRestore {
    const { settings: config, bindings, disk } = data;
    const owner = () => backupOwner(bindings.MEMBER, config.jurisdiction);
    const platform = this.#platform;
    const rescue = this.#forRescue(data);
    return new InPlaceRestore({
      sql: platform.sql,
      disk,
      durability: platform.ctx.storage,
      config,
      bucket: bindings.BACKUPS ?? null,
      clock: { databaseClockMs: databaseClock(platform.sql), setTimer: platform.after },
      replaced: new ReplacedState(rescue, config.cluster, owner),
      saver: rescue.saver,
      membership: () => {
        // A restored cluster counts its entries anew, so any list of a member beats this one.
        const successors = recordedSuccessors(platform.sql);
        if (successors !== null) return { members: successors.map(peerOf), confIndex: -1 };
        const { members, confIndex } = this.#owner.directory ?? { ...config, confIndex: -1 };
        return { members: members.map(({ name, url }) => ({ name, url })), confIndex };
      },
      setTimer: platform.after,
      restart: (reason) => this.#owner.restart(reason),
    });
  }
}
