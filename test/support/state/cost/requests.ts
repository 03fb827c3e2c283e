import { create } from '@bufbuild/protobuf';
import { WatchHub } from '../../../../src/server/watch/watch_hub.ts';
import { NOBODY } from '../../../../src/shared/api/auth/caller.ts';
import { HistoryRequestSchema } from '../../../../src/shared/api/gen/history_pb.ts';
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  type RangeRequest,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../../../src/shared/api/gen/rpc_pb.ts';
import { assert, must } from '../../../../src/shared/lib/assert.ts';
import { textOf, utf8 } from '../../../../src/shared/lib/bytes.ts';
import { pick } from '../../../sim/random.ts';
import { Client } from '../../watch/client.ts';
import { type CompareFields, deleteRange, put, range, txn } from '../single.ts';
import { type Method, VERSION_BYTES, type Work } from './bounds.ts';
import type { Version } from './metered_member.ts';
import { END, FIRST, type World } from './world.ts';

/** Sends a request, or a series of them, and adds what they must look at to the work. */
type Send = (world: World, work: Work) => void;

const isInRange = ({ name }: Version) => name >= FIRST && name < END;

/** The newest version of each key in the range, in key order. */
function keysOf({ member }: World): Version[] {
  return [...member.newest.values()].filter(isInRange).sort((a, b) => (a.name < b.name ? -1 : 1));
}

const liveKeysOf = (world: World) => keysOf(world).filter(({ deleted }) => !deleted);

function versionAt(version: Version | undefined, revision: number): Version | undefined {
  if (version && version.revision > revision) return versionAt(version.previous, revision);
  return version?.deleted ? undefined : version;
}

/** A read at a revision looks at the versions of a key back to that revision. */
function seeAt(work: Work, newest: Version, revision: number, need: 'count' | 'key' | 'value') {
  if (newest.deleted && newest.revision <= revision) {
    if (revision < Number.POSITIVE_INFINITY) work.oldTombstones++;
    return;
  }
  work.see(newest, need === 'value' && newest.revision <= revision);
  for (let at = newest; at.revision > revision && at.previous; at = at.previous) {
    const isLast = at.previous.revision <= revision;
    if (!isLast || need !== 'count') work.lookUp(at.previous, isLast && need === 'value');
  }
}

/** Reads so many pages of the range, and adds their keys. The first page may count all keys. */
function pages(world: World, work: Work, fields: Partial<RangeRequest>, pagesMax = 1): void {
  const revision = Number(fields.revision ?? Number.POSITIVE_INFINITY);
  const isDown = fields.sortOrder === SortOrder.DESCEND;
  const keys = isDown ? keysOf(world).reverse() : keysOf(world);
  let [from, shown, more] = [FIRST, new Set<string>(), true];
  for (work.requests = 0; more && work.requests < pagesMax; work.requests++) {
    const page = world.member.read({ ...range(from, END), ...fields });
    for (const { key, value } of page.kvs) {
      const { bytes } = must(versionAt(world.member.newest.get(textOf(key)), revision), 'a key');
      assert(key.length + value.length === (fields.keysOnly ? key.length : bytes), 'a wrong value');
      shown.add(textOf(key));
    }
    from = `${textOf(page.kvs.at(-1)?.key ?? utf8(''))}\0`;
    ({ more } = page);
  }
  // The first page has counted the keys that the others show.
  if (work.requests > 1) for (const key of keys) seeAt(work, key, revision, 'count');
  const isSorted = fields.sortTarget !== undefined;
  let isBehind = false;
  for (const key of keys) {
    const isShown = shown.has(key.name);
    if (!isBehind || isSorted)
      seeAt(work, key, revision, isShown && !fields.keysOnly ? 'value' : 'key');
    else if (!fields.withoutCount) seeAt(work, key, revision, 'count');
    // The first key behind the page sets `more`.
    isBehind ||= !isShown && versionAt(key, revision) !== undefined && !key.name.endsWith('-brief');
  }
}

const page =
  (fields: Partial<RangeRequest>, pagesMax?: number): Send =>
  (world, work) =>
    pages(world, work, fields, pagesMax);
const pastPage =
  (fields: Partial<RangeRequest>, pagesMax?: number): Send =>
  (world, work) =>
    pages(world, work, { ...fields, revision: BigInt(world.past) }, pagesMax);

const get =
  (keysOnly: boolean, isPast = false): Send =>
  (world, work) => {
    const key = pick(world.prng, keysOf(world));
    world.member.read(
      range(key.name, '', {
        keysOnly,
        revision: BigInt(isPast ? world.past : 0),
      }),
    );
    seeAt(work, key, isPast ? world.past : Number.POSITIVE_INFINITY, keysOnly ? 'key' : 'value');
  };

const count =
  (isPast: boolean): Send =>
  (world, work) => {
    for (const key of keysOf(world)) seeAt(work, key, isPast ? world.past : Infinity, 'count');
    world.member.read(
      range(FIRST, END, {
        countOnly: true,
        revision: BigInt(isPast ? world.past : 0),
      }),
    );
  };

const compare: Send = (world, work) => {
  for (const key of liveKeysOf(world)) work.see(key, false);
  const each: CompareFields = {
    key: utf8(FIRST),
    rangeEnd: utf8(END),
    target: Compare_CompareTarget.VERSION,
    result: Compare_CompareResult.GREATER,
    targetUnion: { case: 'version', value: 0n },
  };
  world.member.machine.readTxn(txn({ compare: [each] }));
};

/** A reader of changes passes those of all keys. @returns how many are in the range */
function seeChanges({ member, past }: World, work: Work, needsValues: boolean): number {
  const changes = member.versions.filter(({ revision }) => revision > past);
  for (const change of changes) {
    const { previous } = change;
    work.see(change, needsValues && isInRange(change));
    if (isInRange(change) && previous && !previous.deleted) work.lookUp(previous, needsValues);
  }
  return changes.filter(isInRange).length;
}

const watch: Send = (world, work) => {
  const { machine } = world.member;
  const expected = seeChanges(world, work, true);
  const due: (() => void)[] = [];
  const defer = (callback: () => void) => void due.push(callback);
  const hub = new WatchHub({
    source: () => machine,
    soon: defer,
    nextSlice: defer,
    watchersMax: 1,
    bufferBytesMax: Infinity,
  });
  const client = new Client({ hub, revision: () => machine.revision, defer });
  client.watch(FIRST, END, {
    prevKv: true,
    fragment: true,
    startRevision: BigInt(world.past + 1),
  });
  while (due.length > 0) due.shift()?.();
  const { responses } = client;
  work.requests = responses.length;
  assert(responses.flatMap(({ events }) => events).length === expected, 'the watch misses events');
};

const history =
  (keysOnly: boolean): Send =>
  (world, work) => {
    const { reads, budget, revision } = world.member.machine;
    let left = seeChanges(world, work, !keysOnly);
    const all = {
      key: utf8(FIRST),
      rangeEnd: utf8(END),
      keysOnly,
      minRevision: BigInt(world.past + 1),
    };
    const list = (fields: object) => {
      const request = create(HistoryRequestSchema, { ...all, ...fields });
      const response = budget.runWhole(reads.history(request, NOBODY)());
      left -= response.changes.length;
      work.requests++;
      return response;
    };
    for (let maxRevision = BigInt(revision); maxRevision >= all.minRevision; ) {
      let part = list({ maxRevision });
      maxRevision = part.nextRevision;
      while (part.more) {
        const { modRevision, key } = must(part.changes.at(-1)?.kv, 'a part has a change');
        part = list({
          minRevision: modRevision,
          maxRevision: modRevision,
          afterKey: key,
        });
      }
    }
    assert(left === 0, 'the history misses changes');
  };

const hash =
  (isPast: boolean): Send =>
  ({ member, past }, work) => {
    for (const key of member.newest.values()) seeAt(work, key, isPast ? past : Infinity, 'value');
    member.machine.hashKv(isPast ? past : 0);
  };

function seeFiles({ files }: World, work: Work): void {
  work.rows += files.length;
  for (const bytes of files) work.bytes += 2 * VERSION_BYTES + bytes;
}

const snapshot: Send = (world, work) => {
  const { member } = world;
  for (const version of [...member.newest.values(), ...member.versions]) work.see(version, true);
  // Each file is in an event too.
  for (let i = 0; i < 2; i++) seeFiles(world, work);
  member.snapshotChunks();
};

const listFiles: Send = (world, work) => {
  seeFiles(world, work);
  world.member.machine.v2.get('/1', true, 0);
};

const overwrite: Send = (world, work) => {
  const key = pick(world.prng, keysOf(world));
  work.see(key, false);
  world.member.write({ case: 'put', value: put(key.name, 'new') });
};

/** A worker takes the first job and deletes it, again and again. */
const queue: Send = (world, work) => {
  const jobs = liveKeysOf(world).slice(0, 501);
  const first = () =>
    world.member.read(range(FIRST, END, { limit: 1n, withoutCount: true })).kvs[0];
  for (const job of jobs) work.see(job, true);
  work.requests += jobs.length;
  for (let [left, job] = [500, first()]; job && left > 0; left--, job = first()) {
    world.member.write({
      case: 'deleteRange',
      value: deleteRange(textOf(job.key)),
    });
  }
};

const deleteAll: Send = (world, work) => {
  for (const key of liveKeysOf(world)) work.see(key, false);
  world.member.write({ case: 'deleteRange', value: deleteRange(FIRST, END) });
};

const UNCOUNTED = { withoutCount: true };

export type Request = readonly [name: string, method: Method, send: Send];

export const READS: readonly Request[] = [
  ['a get', 'get', get(false)],
  ['a get without the value', 'get', get(true)],
  ['a get in the past', 'get', get(false, true)],
  ['a page of twenty', 'range', page({ limit: 20n, ...UNCOUNTED })],
  ['the last page', 'range', page({ limit: 5n, sortOrder: SortOrder.DESCEND, ...UNCOUNTED })],
  ['all names', 'range', page({ keysOnly: true })],
  ['all pages', 'range', page({ limit: 300n }, Infinity)],
  ['a page in the past', 'range', pastPage({ limit: 10n, ...UNCOUNTED })],
  ['a counted page in the past', 'range', pastPage({ limit: 10n })],
  ['all pages in the past', 'range', pastPage({ limit: 300n }, Infinity)],
  ['the newest ten', 'sorted range', page({ limit: 10n, sortTarget: SortTarget.MOD })],
  ['a count', 'count', count(false)],
  ['a count in the past', 'count', count(true)],
  ['a comparison of all keys', 'comparison', compare],
  ['a watch with previous values', 'watch', watch],
  ['the history', 'history', history(false)],
  ['the history without values', 'history', history(true)],
  ['a hash', 'hash', hash(false)],
  ['a hash of the past', 'hash', hash(true)],
  ['a snapshot', 'snapshot', snapshot],
  ['a v2 listing', 'v2 listing', listFiles],
];

export const WRITES: readonly Request[] = [
  ['a put', 'put', overwrite],
  ['a queue', 'queue', queue],
  ['a deletion of all keys', 'deletion', deleteAll],
];
