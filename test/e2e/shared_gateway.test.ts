import { fileURLToPath } from 'node:url';
import type { Miniflare } from 'miniflare';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bundledDeployment } from '../support/deployment.ts';
import { launchMiniflare } from '../support/miniflare.ts';

const entry = fileURLToPath(new URL('shared_gateway_worker.ts', import.meta.url));
const base = await bundledDeployment('app', entry);

describe.each([
  ['with', []],
  ['without', ['no_handle_cross_request_promise_resolution']],
])(
  'the requests of a Worker %s handle_cross_request_promise_resolution',
  (_, compatibilityFlags) => {
    let miniflare: Miniflare;
    const visit = async (path: string) =>
      (await fetch(new URL(path, await miniflare.ready))).text();

    beforeAll(async () => {
      const bindings = { ...base.bindings, EDGETCD_BINDING_ROLES: 'root' };
      const serviceBindings = { ETCD: { name: 'app', entrypoint: 'EtcdService' } };
      const app = { ...base, compatibilityFlags, bindings, serviceBindings };
      miniflare = launchMiniflare({ workers: [app] });
      expect(await visit('/embedded/locks')).toBe('done');
    });
    afterAll(() => miniflare.dispose());

    it.each(['/embedded/locks', '/bound/locks', '/embedded/large'])(
      'are served beside each other, and after one that has ended: %s',
      async (path) => {
        await visit(`${path}/departs`);
        expect(await Promise.all([visit(path), visit(path)])).toEqual(['done', 'done']);
      },
    );
  },
);
