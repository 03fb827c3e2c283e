import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { basename, join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { Miniflare } from 'miniflare';
import { bundleWorker } from '../../src/node/supervisor/bundle.ts';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { parseConfiguration } from '../../src/shared/wrangler/read_file.ts';
import { launchMiniflare, redeploy } from '../support/miniflare.ts';

interface Configuration {
  readonly name: string;
  readonly main: string;
  readonly migrations: { tag: string }[];
  readonly compatibility_date: string;
  readonly compatibility_flags: string[];
  readonly vars: Record<string, string>;
  readonly r2_buckets?: { binding: string; bucket_name: string }[];
  readonly env?: Record<string, Configuration>;
}

interface Version {
  readonly script: string;
  readonly configuration: Configuration;
  readonly secrets: Readonly<Record<string, string>>;
}

/**
 * A stand-in for a Cloudflare account with one Worker, under Miniflare. A deploy takes what
 * wrangler has built, and the project's wrangler file. Buckets and objects outlast it. As on
 * Cloudflare, secrets are part of a version, and a busy member keeps its version unless the deploy
 * is immediate. Miniflare restarts all objects, so the account only notes which secrets stay alive.
 */
export class Account {
  readonly url: string;
  /** The values of replaced secrets whose connections a busy member would still serve. */
  readonly lingering = new Set<string>();
  readonly #project: string;
  readonly #port: number;
  readonly #environment: string;
  readonly #buckets = new Set<string>();
  readonly #server: Server;
  /** In the order of their deployments; a rollback repeats an earlier one. */
  #deployed: Version[] = [];
  #newest: Version | null = null;
  /** Those that were set before the first deploy. */
  #firstSecrets: Version['secrets'] = {};
  #deletions = 0;
  #miniflare: Miniflare | null = null;

  /** @param environment of wrangler, which the commands must name; empty for the top level */
  constructor(project: string, port: number, environment = '') {
    this.#environment = environment;
    this.#project = project;
    this.#port = port;
    this.url = `http://127.0.0.1:${port}`;
    this.#server = createServer(async (request, response) => {
      const words = (request.url ?? '').split('/').slice(1);
      await this.#obey(words, (await text(request)).trim()).then(
        () => response.end(words[0] === 'accounts' ? '{"success":true,"result":{}}' : ''),
        (error) => response.writeHead(500).end(`${error}`),
      );
    }).listen(0, '127.0.0.1');
  }

  /** A shell function that sends here the commands which need an account. The others are real. */
  async shell(): Promise<string> {
    if (!this.#server.listening) await once(this.#server, 'listening');
    const { port } = this.#server.address() as AddressInfo;
    const send = `curl --silent --show-error --fail-with-body http://127.0.0.1:${port}`;
    const api = `CLOUDFLARE_API_BASE_URL=http://127.0.0.1:${port}`;
    const login = 'CLOUDFLARE_API_TOKEN=none CLOUDFLARE_ACCOUNT_ID=test';
    const env = this.#environment && ` --env ${this.#environment}`;
    const build = 'real "$@" --dry-run --outdir "$PWD/built"';
    const isCheckout = existsSync(join(this.#project, 'src/worker.ts'));
    return `${DOCTOR}
    ${isCheckout ? OF_A_CHECKOUT : OF_THE_PACKAGE}
    real() { command npx "$@"; }
    npx() {
      case "$*" in
        'edgetcd deploy${env}') ${build} && ${send}/deploy ;;
        'edgetcd deploy --durable-objects-code-update-mode immediate')
          ${build} && ${send}/deploy/immediate ;;
        'edgetcd wrangler secret put '*'${env}') ${send}/secret/$5 --data-binary @- ;;
        'edgetcd wrangler r2 bucket create '*) ${api} ${login} real "$@" ;;
        'edgetcd wrangler rollback') ${send}/rollback ;;
        'edgetcd wrangler '* | 'edgetcd deploy'*) echo "the account does not know: $*"; return 1 ;;
        'edgetcd doctor') doctor ;;
        '--no-install '*) real "$@" ;;
        *) quick "$@" ;;
      esac
    }`;
  }

  /** The version that runs. */
  get live(): Version {
    return must(this.#deployed.at(-1), 'the Worker is deployed');
  }

  /** @param added further secrets, or variables of a test */
  deploy(script: string, added: Version['secrets'] = {}): Promise<void> {
    const secrets = { ...(this.#newest?.secrets ?? this.#firstSecrets), ...added };
    this.#newest = { script, configuration: this.#configuration(), secrets };
    return this.#run(this.#newest);
  }

  /** Deletes the Worker with its objects and secrets. */
  async delete(): Promise<void> {
    await this.#miniflare?.dispose();
    this.#miniflare = null;
    this.#deployed = [];
    this.#newest = null;
    this.#firstSecrets = {};
    this.#deletions++;
    this.lingering.clear();
  }

  async close(): Promise<void> {
    this.#server.close();
    await this.delete();
  }

  async #obey([command, name = '']: string[], input: string): Promise<void> {
    if (command === 'accounts') return void this.#buckets.add(JSON.parse(input).name);
    if (command === 'rollback') return this.#run(must(this.#deployed.at(-2), 'an earlier version'));
    if (command === 'deploy') {
      const main = basename(this.#configuration().main).replace(/\.ts$/, '.js');
      await this.deploy(await bundleWorker(join(this.#project, 'built', main)));
      if (name === 'immediate') this.lingering.clear();
      return;
    }
    if (this.#newest === null) {
      this.#firstSecrets = { ...this.#firstSecrets, [name]: input };
      return;
    }
    assert(this.live === this.#newest, 'the latest version is deployed (10215)');
    this.#newest = { ...this.live, secrets: { ...this.live.secrets, [name]: input } };
    return this.#run(this.#newest);
  }

  async #run(version: Version): Promise<void> {
    const { script, configuration, secrets } = version;
    for (const [name, value] of Object.entries(this.#deployed.at(-1)?.secrets ?? {})) {
      if (secrets[name] !== value) this.lingering.add(value);
    }
    this.#deployed.push(version);
    const { vars, r2_buckets: buckets = [], ...own } = configuration;
    assert(
      buckets.every((each) => this.#buckets.has(each.bucket_name)),
      'the buckets exist',
    );
    // With another name or another first migration, a Worker has other objects.
    const unsafeUniqueKey = `${own.name}-${own.migrations[0]?.tag}-${this.#deletions}`;
    const options = {
      name: 'my-worker',
      modules: true as const,
      script,
      compatibilityDate: own.compatibility_date,
      compatibilityFlags: own.compatibility_flags,
      bindings: { ...FAR_AWAY, ...vars, ...OF_THE_TEST, ...secrets },
      durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true, unsafeUniqueKey } },
      r2Buckets: Object.fromEntries(buckets.map((each) => [each.binding, each.bucket_name])),
      resourcePersistencePath: join(this.#project, '..', `account${this.#environment}`),
      host: '127.0.0.1',
      port: this.#port,
      // The symptoms are errors.
      handleStructuredLogs: () => {},
    };
    if (this.#miniflare === null) this.#miniflare = launchMiniflare(options);
    else await redeploy(this.#miniflare, options);
    await this.#miniflare.ready;
  }

  #configuration(): Configuration {
    const names = ['wrangler.jsonc', 'wrangler.toml', 'node_modules/edgetcd/dist/wrangler.toml'];
    const paths = names.map((name) => join(this.#project, name));
    const path = must(paths.find(existsSync), 'a wrangler file');
    const top = parseConfiguration<Configuration>(path, readFileSync(path, 'utf8'));
    const own = top.env?.[this.#environment];
    return own ? { ...top, vars: own.vars, r2_buckets: own.r2_buckets ?? [] } : top;
  }
}

/** A shell function that runs the arguments of `npx` without npm's start. */
const OF_THE_PACKAGE = `quick() { "node_modules/.bin/$1" "\${@:2}"; }`;
const OF_A_CHECKOUT = `quick() { node src/node/bootstrap.mjs "$@"; }`;

/**
 * With a backup every five seconds, a deploy sometimes interrupts one. `doctor` then fails until
 * the next attempt, so this shell function waits for that.
 */
const DOCTOR = `doctor() {
  local report status
  for _ in {1..20}; do
    report=$(quick edgetcd doctor 2>&1) && status=0 || status=$?
    [[ $report == *'the member was reset meanwhile'* ]] || break
    sleep 3
  done
  echo "$report"
  return $status
}`;

/** A test cannot wait a day for a backup, or fill 2 GiB. */
const OF_THE_TEST = { EDGETCD_BACKUP_INTERVAL: '5s', ETCD_QUOTA_BACKEND_BYTES: '4000000' };

/** Only conditions emulate a location. */
const FAR_AWAY = { ETCD_LOCATION_HINTS: 'm1=oc' };
