import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build, type Plugin } from 'esbuild';
import type { Conditions, Deploy, Fault } from '../../../src/cli/conditions/conditions.ts';
import { DEPLOY_PATH, FAULT_PATH } from '../../../src/cli/conditions/with_conditions.ts';
import { bundleWorker } from '../../../src/node/supervisor/bundle.ts';
import {
  compatibilityDate,
  compatibilityFlags,
} from '../../../src/node/supervisor/workerd_config.ts';
import { conditionsModule } from '../../../src/node/tools.ts';
import { workerBundle } from '../../../src/node/worker_bundle.mjs';
import { HOST_LOCATIONS } from '../../../src/shared/api/placement/location.ts';
import { PLACES } from '../../../src/shared/api/placement/round_trips.ts';
import { FEATURE_LEVEL } from '../../../src/shared/config/features.ts';
import { assert } from '../../../src/shared/lib/assert.ts';
import { PATIENCE_MS } from '../patience.ts';
import { FAULTS_PATH, type Faults } from './faulty_platform.ts';
import { BOOTSTRAP, type LinkFault, localUrl, memberName, type SenderEnd, Shape } from './shape.ts';

const REPLICA = 'replicas/oc/0';

const beside = (file: string): string => fileURLToPath(new URL(file, import.meta.url));

const NO_DISTANCE = Object.fromEntries(HOST_LOCATIONS.map((location) => [location, 0]));

/** The platform's rules. Distances would only leave fewer calls in a run. */
const CONDITIONS: Partial<Conditions> = {
  roundTripMs: Object.fromEntries(PLACES.map((place) => [place, NO_DISTANCE])),
  farProbability: 0.2,
  syncMs: 2,
  syncMsP99: 20,
  stallsPerMinute: 1,
  openCallsMax: 6,
  plan: 'free',
  // A run has the load of many days.
  dailyShare: 1_000,
  alarmDelayMs: 2_000,
  alarmDelayMsMin: 500,
  gatewayRequests: 200,
};

/** Makes a release of the checkout that has a further feature level. */
const NEXT_LEVEL: Plugin = {
  name: 'next-level',
  setup: ({ onLoad }) =>
    onLoad({ filter: /config.features\.ts$/ }, ({ path }) => {
      const [source, table] = [readFileSync(path, 'utf8'), 'const FEATURES = {'];
      assert(source.includes(table), `${path} has the table of features`);
      const contents = source.replace(table, `${table} next: ${FEATURE_LEVEL + 1},`);
      return { contents, loader: 'ts' };
    }),
};

/** The deployed shape under Miniflare: one Worker, whose objects reach each other by stubs. */
export class Deployment extends Shape {
  readonly urls = [localUrl(this.options.port)];
  readonly #bridge = `127.0.0.1:${this.options.port + 1}`;
  #script: Promise<string> | null = null;

  async start(): Promise<void> {
    const { plan, env, port } = this.options;
    this.#script ??= this.#bundle();
    const names = Array.from({ length: plan.size }, (_, member) => memberName(member));
    const members = names.map((name) => `${name}=do://${name}`).join();
    const settings = {
      script: await this.#script,
      port,
      directory: this.dataDirectory,
      hasBucket: plan.backup === 'bucket',
      compatibilityDate,
      compatibilityFlags,
      bindings: {
        ...env,
        ETCD_INITIAL_CLUSTER: members,
        EDGETCD_CONDITIONS: JSON.stringify({ ...CONDITIONS, seed: plan.seed }),
      },
    };
    const program = beside(plan.holdsClock ? 'held_clock_main.ts' : 'miniflare_main.mjs');
    const main = ['--import', 'tsx', program, JSON.stringify(settings)];
    // The heap of an isolate on Cloudflare. V8 ends the process if the members need more.
    this.keepRunning('miniflare', main, { MINIFLARE_WORKERD_V8_FLAGS: '--max-heap-size=128' });
    if (!plan.hasGrpc) return;
    const flags = ['--endpoints', localUrl(port), '--listen', this.#bridge];
    this.keepRunning('grpc-proxy', [BOOTSTRAP, 'grpc-proxy', ...flags]);
  }

  override grpcOf(): string | null {
    return this.options.plan.hasGrpc ? this.#bridge : null;
  }

  /** The platform resets the object, and that of the replica together with the first member's. */
  async kill(member: number): Promise<void> {
    if (member === 0) await this.#send({ reset: REPLICA });
    await this.#send({ reset: this.nameOf(member) });
  }

  setLinks(fault: { member: number; kind: LinkFault } | null): Promise<void> {
    return this.#send({ link: fault && { member: this.nameOf(fault.member), kind: fault.kind } });
  }

  override setReplicaLinks(kind: LinkFault | null): Promise<void> {
    return this.#send({ link: kind && { member: REPLICA, kind } });
  }

  override setPlatformErrors(errorShare: number): Promise<void> {
    return this.#send({ errorShare });
  }

  override async endSenderDuring(end: SenderEnd, work: () => Promise<void>): Promise<boolean> {
    await this.#send({ endsSender: end });
    await work();
    const before = (await (await this.#post(FAULTS_PATH, { endsSender: null })).json()) as Faults;
    return !before.endsSender;
  }

  override async deploy(deploy: Partial<Deploy>): Promise<void> {
    assert((await this.#post(DEPLOY_PATH, deploy)).ok, 'the conditions take the deploy');
  }

  override setStall(member: number, isStalled: boolean): Promise<void> {
    return this.#inject({ member: this.nameOf(member), stallMs: isStalled ? PATIENCE_MS : 0 });
  }

  override failWrite(member: number, error: Fault['error']): Promise<void> {
    return this.#inject({ member: this.nameOf(member), error });
  }

  async #inject(fault: Partial<Fault>): Promise<void> {
    assert((await this.#post(FAULT_PATH, fault)).ok, 'the conditions take the fault');
  }

  async #send(faults: Partial<Faults>): Promise<void> {
    // A process that is down has no faults when it returns.
    await this.#post(FAULTS_PATH, faults)
      .then((response) => response.text())
      .catch((error) => this.options.log(`no process takes ${JSON.stringify(faults)}: ${error}`));
  }

  async #post(path: string, body: object): Promise<Response> {
    // The next run has the same port.
    assert(!this.isClosed, 'the run is over');
    return fetch(localUrl(this.options.port) + path, {
      method: 'POST',
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(PATIENCE_MS),
    });
  }

  async #bundle(): Promise<string> {
    const { checkout, directory, plan } = this.options;
    const [entry, script] = [join(directory, 'entry.ts'), join(directory, 'worker.mjs')];
    const own = join(checkout, 'src/worker.ts');
    const next = plan.events.includes('deploy') ? join(directory, 'next.mjs') : own;
    if (next !== own)
      await build({ ...workerBundle, entryPoints: [own], outfile: next, plugins: [NEXT_LEVEL] });
    const source = `
      import * as own from ${JSON.stringify(own)};
      import * as next from ${JSON.stringify(next)};
      import { withReleases } from ${JSON.stringify(beside('releases.ts'))};
      import { withFaults } from ${JSON.stringify(beside('faulty_platform.ts'))};
      import { withConditions } from ${JSON.stringify(conditionsModule)};
      import { withBindings, withOwnerRoute } from ${JSON.stringify(beside('bound_worker.ts'))};
      const worker = withReleases(withOwnerRoute(own), withOwnerRoute(next));
      const { default: gateway, EtcdMember } = withFaults(withConditions(worker));
      export * from ${JSON.stringify(own)};
      export default withBindings(gateway);
      export { EtcdMember };`;
    writeFileSync(entry, source);
    writeFileSync(script, await bundleWorker(entry));
    return script;
  }
}
