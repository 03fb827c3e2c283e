import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { sendSignal } from '../../src/node/supervisor/process.ts';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import { must } from '../../src/shared/lib/assert.ts';
import {
  call,
  changeMembers,
  currentRevision,
  hashAgreement,
  leaderAmong,
  leaderOf,
} from './client.ts';
import {
  eventually,
  freeFirstPort,
  type RunningCluster,
  type StartedCommand,
  Workshop,
} from './cluster.ts';
import { freePorts } from './real_etcd.ts';
import { checkHistory, runWriters } from './writers.ts';

interface Member {
  readonly ID: string;
  readonly name?: string;
  readonly peerURLs: readonly string[];
  readonly clientURLs: readonly string[];
  readonly isLearner?: boolean;
}

async function members(url: string): Promise<Member[]> {
  const { members: all } = await call(url, '/v3/cluster/member/list', { linearizable: true });
  return all as Member[];
}

/**
 * The id of the member with this name. A new member has no name until it has caught up, as in etcd.
 */
async function idOf(url: string, name: string): Promise<string> {
  let id: string | undefined;
  await eventually(`${name} is a member`, 20_000, async () => {
    id = (await members(url)).find((each) => each.name === name)?.ID;
    return id !== undefined;
  });
  return must(id, `${name} is a member`);
}

/** The leader. If the member that stays is the leader, it transfers the leadership first. */
async function leaderToGo(urls: readonly string[], staying: string): Promise<Member> {
  let leaving: Member | undefined;
  await eventually('another one leads', 30_000, async () => {
    const leads = must(urls[await leaderAmong(urls)], 'a leader');
    if (leads !== staying) {
      const all = await members(leads).catch(() => []);
      leaving = all.find(({ clientURLs }) => clientURLs.includes(leads));
      return leaving !== undefined;
    }
    const { memberId } = await leaderOf(must(urls[0], 'another one'));
    const transfer = call(leads, '/v3/maintenance/transfer-leadership', { targetID: memberId });
    await transfer.catch(() => undefined);
    return false;
  });
  return must(leaving, 'the leader is a member');
}

describe('a local cluster under load', () => {
  const workshop = new Workshop();
  let port = 0;
  let dataDir = '';

  beforeEach(async () => {
    port = await freeFirstPort();
    dataDir = workshop.dataDir();
  });
  afterEach(() => workshop.clear());

  /** Runs `npm start -- member`, and waits until it is ready. */
  async function joinAs(name: string, at: number, from: RunningCluster, ...flags: string[]) {
    const place = ['--data-dir', workshop.dataDir(), '--secret-from', from.dataDir];
    const url = must(from.endpoints[0], 'an endpoint');
    const who = ['member', '--join', url, '--name', name, '--port', String(at)];
    const command = await joining([...who, ...place, ...flags]);
    await command.waitFor(/is ready/, 40_000);
    return { command, url: memberUrl(at), place };
  }

  /**
   * Retries until the member is added: a leader without recent contact to the other members rejects
   * it.
   */
  async function joining(flags: readonly string[]): Promise<StartedCommand> {
    const lastMs = performance.now() + 30_000;
    for (;;) {
      const command = workshop.run(flags);
      try {
        // If the response was lost, the next attempt finds the member already added.
        await command.waitFor(/is added to the cluster|was added before/, 30_000);
        return command;
      } catch (error) {
        if (command.running || performance.now() > lastMs) throw error;
        await command.exited;
        if (!/unhealthy cluster|no leader|timed out/.test(command.output)) throw error;
        await sleep(500);
      }
    }
  }

  test('adds and promotes a learner, and removes the leader', async () => {
    const cluster = await workshop.launch({ dataDir, port });
    const [first = ''] = cluster.endpoints;
    const before = await currentRevision(first);
    let finished = false;
    onTestFinished(() => {
      finished = true;
    });
    const writing = runWriters({
      endpoints: cluster.endpoints,
      prefix: 'promoted/',
      clients: 8,
      puts: 500,
      enough: () => finished,
    });
    const [newPort = 0] = await freePorts(2, 27_440);
    const fourth = await joinAs('m4', newPort, cluster, '--learner');
    await fourth.command.waitFor(/m4 is a learner/, 15_000);
    const [, killed = 'm2'] = cluster.names;
    const learnerId = await idOf(first, 'm4');
    await Promise.all([
      cluster.killAndAwaitReturn(killed),
      changeMembers(first, 'promote', { ID: learnerId }),
    ]);
    const urls = [...cluster.endpoints, fourth.url];
    const leaving = await leaderToGo(urls, fourth.url);
    await changeMembers(first, 'remove', { ID: leaving.ID });
    await sleep(1_000);
    finished = true;
    const history = await writing;

    const left = urls.filter((url) => !leaving.clientURLs.includes(url));
    expect(left).toHaveLength(3);
    let revision = 0;
    for (const url of left) revision = await checkHistory(url, history, before);
    await hashAgreement(left, revision);
    const gone = must(leaving.peerURLs[0], 'a member has a URL');
    // The removed member may have to contact the others first.
    await eventually('it knows that it was removed', 20_000, () =>
      call(gone, '/v3/kv/range', { key: 'YQ==' }).then(
        () => false,
        (error) => /permanently removed from the cluster/.test(String(error)),
      ),
    );

    // Restarts the whole cluster with its current members.
    await Promise.all([cluster.stop(), fourth.command.stop()]);
    const again = await workshop.launch({ dataDir, port });
    const back = workshop.run(['member', ...fourth.place]);
    await back.waitFor(/is ready/, 40_000);
    expect((await members(fourth.url)).map(({ name }) => name)).not.toContain(leaving.name);
    for (const url of left) expect(await checkHistory(url, history, before)).toBe(revision);
    await eventually('the supervisor knows who is gone', 15_000, () =>
      again.output.includes(`${leaving.name} was removed from the cluster`),
    );
    await changeMembers(fourth.url, 'add', { peerURLs: leaving.peerURLs });
    await eventually('what was removed comes back, though its directory has stayed', 40_000, () =>
      checkHistory(gone, history, before).then(
        (found) => found === revision,
        () => false,
      ),
    );
    expect(await idOf(fourth.url, leaving.name ?? '')).not.toBe(leaving.ID);
  });

  test('replaces a member that lost its data', async () => {
    const cluster = await workshop.launch({ dataDir, port });
    const [first = '', , third = ''] = cluster.endpoints;
    const before = await currentRevision(first);
    let replaced = false;
    onTestFinished(() => {
      replaced = true;
    });
    const writing = runWriters({
      endpoints: cluster.endpoints.slice(0, 2),
      prefix: 'replaced/',
      clients: 8,
      puts: 300,
      enough: () => replaced,
    });
    const oldId = await idOf(first, 'm3');
    const { peerURLs } = must(
      (await members(first)).find(({ ID }) => ID === oldId),
      'm3 is a member',
    );
    rmSync(join(dataDir, 'm3'), { recursive: true });
    cluster.killMember('m3');
    await cluster.waitFor(/m3 does not serve: .*has lost its data/, 40_000);
    await changeMembers(first, 'remove', { ID: oldId });
    await changeMembers(first, 'add', { peerURLs });
    await eventually('m3 serves again', 40_000, async () => {
      return call(third, '/v3/kv/range', { key: 'YQ==' }).then(
        () => true,
        () => false,
      );
    });
    replaced = true;
    const history = await writing;
    expect(await idOf(first, 'm3')).not.toBe(oldId);
    let revision = 0;
    for (const url of cluster.endpoints) revision = await checkHistory(url, history, before);
    await hashAgreement(cluster.endpoints, revision);
  });

  test('adds a member while the others are killed, and then the new one', {
    tags: ['nightly'],
  }, async () => {
    const cluster = await workshop.launch({ dataDir, port });
    const [first = ''] = cluster.endpoints;
    const before = await currentRevision(first);
    let joined = false;
    onTestFinished(() => {
      joined = true;
    });
    const writing = runWriters({
      endpoints: cluster.endpoints,
      prefix: 'joined/',
      clients: 8,
      puts: 300,
      enough: () => joined,
    });
    const [newPort = 0] = await freePorts(2, 27_440);
    const place = ['--data-dir', workshop.dataDir(), '--secret-from', dataDir];
    const who = ['member', '--join', first, '--name', 'm4', '--port', String(newPort)];
    await joining([...who, ...place]);
    const pidFile = join(must(place[1], 'a directory'), 'm4.pid');
    await killWhenThere(pidFile);
    await cluster.killAndAwaitReturn('m3');
    const url = memberUrl(newPort);
    await eventually('m4 serves', 40_000, async () => {
      return call(url, '/v3/kv/range', { key: 'YQ==' }).then(
        () => true,
        () => false,
      );
    });
    joined = true;
    const history = await writing;
    const all = [...cluster.endpoints, url];
    let revision = 0;
    for (const each of all) revision = await checkHistory(each, history, before);
    await hashAgreement(all, revision);
    expect((await members(url)).map(({ name }) => name).sort()).toEqual(['m1', 'm2', 'm3', 'm4']);
  });
});

/** Kills a process as soon as its pid file exists. */
async function killWhenThere(pidFile: string): Promise<void> {
  await eventually(`a process in ${pidFile}`, 20_000, () => {
    if (!existsSync(pidFile)) return false;
    sendSignal(Number(readFileSync(pidFile, 'utf8')), 'SIGKILL');
    return true;
  });
}
