import { join } from 'node:path';
import type { Miniflare } from 'miniflare';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { DeploymentClient } from '../../src/cli/snapshot/deployment_client.ts';
import { openSnapshot } from '../../src/cli/snapshot/open_snapshot.ts';
import {
  cancelRestore,
  type RestoreSource,
  restoreDeployment,
} from '../../src/cli/snapshot/restore_deployment.ts';
import { Console } from '../../src/node/common/console.ts';
import { StartError } from '../../src/node/common/start_error.ts';
import { META_KEY } from '../../src/server/state/meta.ts';
import { SnapshotWriter } from '../../src/server/state/snapshot.ts';
import { RESTORED_REVISION_MAX } from '../../src/shared/config/restore.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { nightlyIf } from '../support/cases.ts';
import { bundledDeployment } from '../support/deployment.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { Single } from '../support/state/single.ts';
import { encode } from './client.ts';
import { eventually, Workshop } from './cluster.ts';
import { runEdgetcd } from './edgetcd.ts';

const TOKEN = 'the-token-of-the-operator-of-this-deployment';
const PASSWORD = 'the-password-of-root';
const silent = new Console('error', { write: () => {} }, { write: () => {} });

const workshop = new Workshop();
let miniflare: Miniflare;
let origin = '';

beforeAll(async () => {
  const deployment = await bundledDeployment('edgetcd');
  const bindings = {
    ...deployment.bindings,
    EDGETCD_CLUSTERS: 'on',
    EDGETCD_OPERATOR_TOKEN: TOKEN,
    ETCD_ROOT_PASSWORD: PASSWORD,
    EDGETCD_BACKUP_INTERVAL: '1s',
  };
  const options = { ...deployment, bindings, r2Buckets: ['BACKUPS'] };
  miniflare = launchMiniflare(options);
  origin = (await miniflare.ready).origin;
});
afterAll(async () => {
  await miniflare.dispose();
  await workshop.clear();
});

/** A named cluster, as its operator uses it. */
class Named extends DeploymentClient {
  readonly url: string;
  /** Runs before each step of a restore. */
  beforeStep: (member: string, step: string | undefined, id: string) => unknown = () => {};

  /** @param name null for the deployment's own cluster */
  constructor(name: string | null) {
    const url = name === null ? origin : `${origin}/clusters/${name}`;
    super([url], TOKEN);
    this.url = url;
  }

  override async step(...of: Parameters<DeploymentClient['step']>) {
    await this.beforeStep(of[0], of[1]['step'], of[1]['id'] ?? '');
    return super.step(...of);
  }

  async send<T>(method: string, path: string, body?: object): Promise<T> {
    const headers = { authorization: `Bearer ${TOKEN}` };
    const response = await fetch(this.url + path, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    if (!response.ok) throw new Error(`${path}: ${text}`);
    return JSON.parse(text || '{}');
  }

  /** Repeats a put that has timed out on a busy machine. @returns its revision */
  async put(key: string, value: string, attempts = 5): Promise<string> {
    const body = { key: encode(key), value: encode(value) };
    try {
      type Put = { header: { revision: string } };
      return (await this.send<Put>('POST', '/v3/kv/put', body)).header.revision;
    } catch (error) {
      if (attempts === 1 || !String(error).includes('"code":14')) throw error;
      return this.put(key, value, attempts - 1);
    }
  }

  async get(key: string): Promise<string | null> {
    type Found = { kvs?: { value: string }[] };
    const { kvs } = await this.send<Found>('POST', '/v3/kv/range', { key: encode(key) });
    return kvs?.[0] ? atob(kvs[0].value) : null;
  }

  /** Puts a key. @returns the first backup in the bucket that has it */
  async putAndBackUp(key: string, value: string): Promise<string> {
    const revision = await this.put(key, value);
    const find = async () =>
      (await this.backups())
        .flatMap(({ backups }) => backups.map(({ name }) => name))
        .find((n) => n.includes(`-r${revision}-`));
    await eventually(`a backup of revision ${revision}`, 30_000, async () => {
      // A cluster that sleeps puts its backup off until the wake that its tasks share.
      await this.send('POST', '/v3/lease/leases', {});
      return (await find()) !== undefined;
    });
    return must(await find(), 'the backup');
  }

  restore(source: RestoreSource, bumpRevision = 1_000, signal?: AbortSignal): Promise<void> {
    return restoreDeployment(this, source, bumpRevision, silent, signal);
  }
}

function sourceOf(chunks: readonly Uint8Array[]): RestoreSource {
  return { chunks: () => chunks };
}

/** A backup with so many values of this size, from `k0` on. */
function backupOf(count: number, bytes: number): RestoreSource {
  const single = new Single();
  for (let i = 0; i < count; i++) single.put(`k${i}`, 'x'.repeat(bytes));
  return sourceOf(single.snapshotChunks());
}

describe.concurrent('without a quorum, the operator saves the one member that runs', () => {
  const kinds = [
    { kind: 'its own', name: null },
    { kind: 'a named', name: 'survivor' },
  ];
  for (const { kind, name } of kinds) {
    it(`of ${kind} cluster`, nightlyIf(name !== null), async ({ expect }) => {
      const cluster = new Named(name);
      if (name !== null) await cluster.send('PUT', '', { members: 3 });
      const as = (args: readonly string[], token = name === null ? '' : TOKEN) => {
        const login = token ? ['--token', token] : ['--user', `root:${PASSWORD}`];
        return runEdgetcd(cluster.url, [...args, ...login, '--command-timeout=60s']);
      };
      const putLarge = async () => (await as(['put', 'large', 'x'.repeat(1_000_000)])).code === 0;
      await eventually('authentication is on', 60_000, putLarge);
      const file = join(workshop.dataDir(), 'backup.db');
      expect(await as(['snapshot', file], TOKEN)).toMatchObject({ code: 0, errors: '' });
      expect(await as(['put', 'last', 'acknowledged'])).toMatchObject({ code: 0 });

      // A restore that stops two members ends the quorum.
      const [{ members } = { members: [] }] = await cluster.members();
      const stop = { step: 'stop', id: '0'.repeat(32) };
      for (const member of ['m2', 'm3']) await cluster.step(member, stop, JSON.stringify(members));
      await eventually('m2 and m3 have stopped', 30_000, async () => {
        const statuses = await cluster.members();
        return statuses.filter(({ stoppedBy }) => stoppedBy.length > 0).length === 2;
      });
      const saved = await as(['snapshot', file, '--member', 'm1'], TOKEN);
      expect(saved.errors).toMatch(/^No quorum has confirmed this state. It has all that m1 had/);
      const stopped = await as(['snapshot', `${file}2`, '--member', 'm2'], TOKEN);
      expect(stopped.errors).toMatch(/all that m2 had stored/);
      expect(await as(['snapshot', file], TOKEN)).toMatchObject({ code: 0 });

      const snapshot = openSnapshot(file, false);
      await cluster.restore(snapshot).finally(() => snapshot.close());
      expect((await as(['get', 'last', '--print-value-only'])).output).toBe('acknowledged\n');
      expect((await as(['get', 'large', '--print-value-only'])).output).toHaveLength(1_000_001);
    });
  }
});

describe('a named cluster', () => {
  it('with roles and large values is restored from a file, then from the bucket', async () => {
    const room = new Named('roles');
    const roles = { reader: [{ permType: 'READ', key_utf8: '', prefix: true }] };
    await room.send('PUT', '', { members: 3, roles });
    const large = 'x'.repeat(1_000_000);
    await room.put('large', large);
    await room.send('POST', '/v3/auth/role/add', { name: 'added' });
    await room.send('POST', '/v3/lease/grant', { ID: '7', TTL: '3' });
    const file = join(workshop.dataDir(), 'backup.db');
    const saved = await runEdgetcd(room.url, ['snapshot', file, '--token', TOKEN]);
    expect(saved).toMatchObject({ code: 0 });
    await room.put('large', 'later');

    const snapshot = openSnapshot(file, false);
    await room.restore(snapshot).finally(() => snapshot.close());
    expect(await room.get('large')).toBe(large);
    expect(await room.send('POST', '/v3/auth/role/list', {})).toMatchObject({
      roles: ['added', 'reader', 'root'],
    });
    await eventually('the lease ends', 30_000, async () => {
      return !('leases' in (await room.send<object>('POST', '/v3/lease/leases', {})));
    });

    const backup = await room.putAndBackUp('key', 'saved');
    await room.put('key', 'later');
    await room.restore({ backup });
    expect([await room.get('key'), await room.get('large')]).toEqual(['saved', large]);
  });

  it('takes writes right after a restore that fills most of its quota', async () => {
    const room = new Named('full');
    await room.send('PUT', '', { limits: { bytes: 4_000_000 } });
    await room.restore(backupOf(2_000, 1_200));
    await room.put('key', 'later');
    expect(await room.get('k1999')).toHaveLength(1_200);
  });

  it('has the backups of a deleted one of its name only on request', async () => {
    const room = new Named('again');
    await room.send('PUT', '', {});
    const backup = await room.putAndBackUp('key', 'of the deleted one');
    await room.send('DELETE', '');
    await room.send('PUT', '', {});
    expect(await room.backups()).toMatchObject([{ backups: [], ofDeleted: [{ name: backup }] }]);
    const own = await room.putAndBackUp('key', 'of the new one');
    expect(await room.backups()).toMatchObject([
      { backups: [{ name: own }], ofDeleted: [{ name: backup }] },
    ]);
    await room.restore({ backup });
    expect(await room.get('key')).toBe('of the deleted one');
  });
});

describe('a restore that fails leaves the old data serving', () => {
  const CONTINUE = 'The members continue with the data that they had$';

  let room: Named;
  beforeAll(async () => {
    room = new Named('failures');
    await room.send('PUT', '', { members: 3, limits: { bytes: 1_000_000 } });
    await room.put('k0', 'old');
  });
  beforeEach(() => {
    room.beforeStep = () => {};
  });

  function unreadable(): RestoreSource {
    const rows = [['meta', { key: META_KEY, value: Uint8Array.of(2) }] as const];
    const writer = new SnapshotWriter({ index: 1, term: 1 }, rows.values());
    return sourceOf([must(writer.next(), 'a chunk')]);
  }

  it.each([
    ['large', () => backupOf(3, 1_000_000), 1, 'exceeds the quota of 1000000 bytes'],
    ['unreadable', unreadable, 1, 'cannot start with this backup'],
    ['missing', () => ({ backup: 'none' }), 1, 'has no backup none'],
    ['raised too far', () => backupOf(1, 1), RESTORED_REVISION_MAX, 'is above'],
  ])('if the backup is %s', async (_, source, bumpRevision, cause) => {
    const failure = new RegExp(`${cause}.*${CONTINUE}`);
    await expect(room.restore(source(), bumpRevision)).rejects.toThrow(failure);
    expect(await room.get('k0')).toBe('old');
  });

  it('if the operator interrupts it', async () => {
    const interruption = new AbortController();
    room.beforeStep = (_, step) => step === 'write' && interruption.abort(new Error('Ctrl-C'));
    const restoring = room.restore(backupOf(1, 1), 1, interruption.signal);
    await expect(restoring).rejects.toThrow(new RegExp(`^Ctrl-C. ${CONTINUE}`));
    expect(await room.get('k0')).toBe('old');
  });

  it('if another command cancels it just before the first installation', async () => {
    room.beforeStep = async (member, step, id) => {
      if (step !== 'install') return;
      room.beforeStep = () => {};
      await room.step(member, { step: 'cancel', id });
    };
    await expect(room.restore(backupOf(1, 1))).rejects.toThrow(new RegExp(CONTINUE));
    expect(await room.get('k0')).toBe('old');
  });

  it('at the other members, if one stops responding', async () => {
    let isDown = false;
    room.beforeStep = (member, step) => {
      isDown ||= step === 'write';
      if (isDown && member === 'm3') throw new StartError('m3 is down');
    };
    await expect(room.restore(backupOf(1, 1))).rejects.toThrow(/^m3 is down. The other members/);
    const isServed = async () => (await room.get('k0').catch(() => null)) === 'old';
    await eventually('two members serve', 30_000, isServed);
    room.beforeStep = () => {};
    expect(await cancelRestore(room)).toMatch(new RegExp(CONTINUE));
    expect((await room.members()).flatMap(({ stoppedBy }) => stoppedBy)).toEqual([]);
  });
});
