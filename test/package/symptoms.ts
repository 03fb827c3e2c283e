import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { DEFAULTS } from '../../src/cli/conditions/conditions.ts';
import { bundleWorker } from '../../src/node/supervisor/bundle.ts';
import { conditionsModule } from '../../src/node/tools.ts';
import { eventually } from '../e2e/cluster.ts';
import type { Owner } from './owner.ts';

/**
 * Causes a symptom, lets the owner follow its section with these shell variables, and checks the
 * recovery. `recover` returns the output of the section.
 */
type Symptom = (owner: Owner, recover: (variables?: object) => Promise<string>) => Promise<void>;

const revisionOf = async (owner: Owner, command: string): Promise<number> =>
  JSON.parse(await owner.run(`npx edgetcd ${command} -w json 2>/dev/null`)).header.revision;

/** By the headings of docs/operation/recovery.md. They run in this order, on one deployment. */
export const SYMPTOMS: Record<string, Symptom> = {
  async 'Keys were deleted or overwritten'(owner, recover) {
    await owner.put('orders/1', 'paid');
    const REVISION = await revisionOf(owner, 'del --prefix orders/');
    const visits = await owner.visit();
    expect(await recover({ REVISION })).toContain(`${REVISION}`);
    expect([await owner.get('orders/1'), await owner.visit()]).toEqual(['paid', visits + 1]);
  },

  async 'The history no longer has them'(owner, recover) {
    const BACKUP = await owner.backupOf(await owner.put('orders/2', 'sent'));
    await owner.run(`npx edgetcd compaction ${await revisionOf(owner, 'del --prefix orders/')}`);
    const visits = await owner.visit();
    await recover({ BACKUP });
    expect([await owner.get('orders/2'), await owner.visit()]).toEqual(['sent', visits + 1]);
  },

  async 'All data is wrong, or the cluster does not serve'(owner, recover) {
    const visits = await owner.visit();
    const BACKUP = await owner.backupOf(await owner.put('orders/3', 'open'));
    await owner.put('visits', 'garbage');
    expect((await fetch(owner.account.url)).status).toBe(500);
    await recover({ BACKUP });
    expect([await owner.get('orders/3'), await owner.visit()]).toEqual(['open', visits + 1]);
  },

  async 'The store is full'(owner, recover) {
    let [keys, bytes] = [0, 500_000];
    await eventually('the app cannot write', 120_000, async () => {
      const put = { key_utf8: `cache/${keys++}`, value_utf8: 'x'.repeat(bytes) };
      const text = await (await owner.atRoute('/v3/kv/put', put)).text();
      if (!text.includes('space exceeded')) return false;
      bytes = Math.ceil(bytes / 4);
      return !(await fetch(owner.account.url)).ok;
    });
    await recover();
    await eventually('the app writes', 60_000, async () => (await fetch(owner.account.url)).ok);
    expect(await owner.get('orders/3')).toBe('open');
  },

  async 'The Worker is lost'(owner, recover) {
    await owner.run('npx edgetcd cluster create shop');
    await owner.backupOf(await owner.put('owner', 'ann', '--cluster shop'), 'shop');
    const visits = await owner.visit();
    await owner.backupOf(await owner.put('orders/4', 'new'));
    await owner.account.delete();
    await recover();
    expect(await owner.get('owner', '--cluster shop')).toBe('ann');
    expect([await owner.get('orders/4'), await owner.visit()]).toEqual(['new', visits + 1]);
  },

  async 'The secret or a password is lost'(owner, recover) {
    await owner.run(`echo forgotten | npx edgetcd wrangler secret put ETCD_ROOT_PASSWORD`);
    const logsIn = async (password: string) =>
      (await owner.atRoute('/v3/auth/authenticate', { name: 'root', password })).ok;
    await eventually('root has a password', 60_000, () => logsIn('forgotten'));
    await owner.run('rm -r "$XDG_CONFIG_HOME/edgetcd" && ! npx edgetcd ls --profile prod');
    const lost = owner.secret;
    await owner.account.deploy(owner.account.live.script);
    await owner.run('npx edgetcd wrangler rollback');
    await recover({ NEW_PASSWORD: 'remembered' });
    expect((await owner.atRoute('/version', undefined, lost)).status).toBe(401);
    expect([...owner.account.lingering]).toEqual([]);
    expect([await logsIn('forgotten'), await logsIn('remembered')]).toEqual([false, true]);
  },

  async 'A deploy is bad'(owner, recover) {
    const visits = await owner.visit();
    const REVISION = await revisionOf(owner, 'get visits');
    const { script } = owner.account.live;
    await owner.account.deploy(script.replace('increment("visits")', 'increment("visits",1000)'));
    expect(await owner.visit()).toBe(visits + 1_000);
    // The bad code has leaked the secret, and the owner has replaced that first.
    const secret = 'the-secret-after-the-leak-0123456789';
    await owner.run(`export EDGETCD_OPERATOR_TOKEN=${secret}
      echo ${secret} | npx edgetcd wrangler secret put EDGETCD_OPERATOR_TOKEN
      npx edgetcd login ${owner.account.url} --as prod --here`);
    await recover({ REVISION });
    expect([await owner.visit(), owner.secret]).toEqual([visits + 1, secret]);
  },

  async 'Calls are slow'(owner, recover) {
    const entry = join(owner.project, 'built/entry.js');
    writeFileSync(join(owner.project, 'built/worker.js'), owner.account.live.script);
    writeFileSync(
      entry,
      `import * as worker from './worker.js';
      import { withConditions } from ${JSON.stringify(conditionsModule)};
      const { default: gateway, EtcdMember } = withConditions(worker);
      export { EtcdMember, gateway as default };`,
    );
    const EDGETCD_CONDITIONS = JSON.stringify(DEFAULTS);
    await owner.account.deploy(await bundleWorker(entry), { EDGETCD_CONDITIONS });
    await owner.visit();
    // The emulated round trip from Europe to Oceania is a lower bound on any machine.
    const startMs = performance.now();
    const visits = await owner.visit();
    expect(performance.now() - startMs).toBeGreaterThan(200);
    await recover();
    const members = (await owner.run('npx edgetcd member list')).trim().split('\n');
    expect(members).toEqual([expect.stringContaining('location=weur')]);
    expect(await owner.visit()).toBe(visits + 1);
  },
};
