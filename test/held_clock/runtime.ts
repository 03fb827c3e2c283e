import { createRequire } from 'node:module';
import { join } from 'node:path';
import { HOST } from '../../src/node/supervisor/ports.ts';
import { startWorkerd, type WorkerdSpec } from '../../src/node/supervisor/workerd.ts';
import { installed } from '../../src/node/toolchain.mjs';
import { allowErrors } from '../support/error_logs.ts';

/** A workerd whose clock still stops at the first pending timer, as production's does. */
const VERSION = '1.20260207.0';

/**
 * What that release lacks. Only `performance.now()` shows its held clock, and an object does not
 * get its name. One that an alarm starts after a restart reads the name from its rows.
 *
 * The emulated conditions wait in a call, which has a clock of its own. Their timers would hold the
 * clock of an object that does not know them, and so trusts a reading from the past.
 */
const ENTRY = `
import { exports, WorkerEntrypoint } from 'cloudflare:workers';
import worker, { EtcdMember as Member } from './worker.js';
Date.now = () => Math.floor(performance.timeOrigin + performance.now());
export class Waiter extends WorkerEntrypoint {
  wait(ms) {
    return new Promise((resolve) => setTimeout(resolve, ms));
  }
}
globalThis.waitWithoutTimer = async (ms) => exports.Waiter.wait(ms);
const names = new Map();
let named = null;
const naming = (env) => (named ??= {
  ...env,
  MEMBER: {
    getByName(name, options) {
      names.set(env.MEMBER.idFromName(name).toString(), name);
      return env.MEMBER.getByName(name, options);
    },
  },
});
export class EtcdMember extends Member {
  constructor(ctx, env) {
    Object.defineProperty(ctx, 'id', { value: { name: names.get(ctx.id.toString()) } });
    super(ctx, naming(env));
  }
}
export default { fetch: (request, env, context) => worker.fetch(request, naming(env), context) };`;

type Spec = Pick<WorkerdSpec, 'script' | 'bindings' | 'persistPath' | 'onLine'>;

/** Runs a whole deployment on that release, which it installs at the first use. */
export async function startWithHeldClock(port: number, spec: Spec) {
  allowErrors(/^edgetcd: installing workerd/);
  const directory = await installed('workerd', VERSION, 'its clock is held as on Cloudflare');
  const runtime = {
    program: createRequire(join(directory, 'package.json'))('workerd').default as string,
    compatibilityDate: '2026-02-01',
    compatibilityFlags: ['enable_request_signal', 'request_signal_passthrough', 'nodejs_compat'],
  };
  const listeners = [{ host: HOST, port }];
  return startWorkerd({ ...spec, entry: ENTRY, listeners, v8Flags: [], runtime });
}
