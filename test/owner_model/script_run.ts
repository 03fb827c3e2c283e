import { mkdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '../../src/shared/lib/assert.ts';
import {
  COMMANDS,
  type CommandStep,
  DEV,
  deploymentOf,
  type LoginStep,
  type Step,
} from './script.ts';
import { type Product, type Program, type Worker, World } from './world.ts';

/** What a step has done, without the ports, paths and times of its run. */
export interface Outcome {
  /** Of the first line that has failed. */
  readonly code: number;
  readonly output: string;
  readonly errors: string;
  readonly changed: readonly string[];
  /** The project in which `edgetcd dev` has run meanwhile. */
  readonly dev: string | undefined;
}

/** @param earlier runs the logins that are marked for it @returns an outcome for each command */
export async function runScript(steps: readonly Step[], product: Product, earlier: Program) {
  await using world = new World(product);
  const laptop = new Laptop(world, earlier);
  const outcomes: (Outcome | null)[] = [];
  for (const step of steps) outcomes.push(await laptop.take(step));
  return outcomes;
}

class Laptop {
  readonly #world: World;
  readonly #earlier: Program;
  /** Each has its own name as the value of the key `name`. */
  readonly #workers = new Map<string, { readonly worker: Worker; revision: number }>();
  /** The present names of the folders that may move. */
  readonly #paths = new Map(['repo', 'code/blog'].map((name) => [name, name]));
  #dev: string | undefined;

  constructor(world: World, earlier: Program) {
    this.#world = world;
    this.#earlier = earlier;
    for (const path of ['repo/apps/store', 'code/blog']) world.project(path);
    world.project('repo/apps/web', { hasMembers: false });
    for (const path of ['repo/scripts', 'notes']) mkdirSync(join(world.home, path));
    for (const path of ['repo', 'code/blog']) world.commit(join(world.home, path));
    world.git(world.home, 'clone code/blog tmp/blog');
  }

  #pathOf(folder: string): string {
    const [top = '', now = ''] = [...this.#paths].find(([name]) => folder.startsWith(name)) ?? [];
    return join(this.#world.home, now + folder.slice(top.length));
  }

  /** A deployment costs time only if the script uses it. */
  async #worker(name: string): Promise<Worker> {
    const known = this.#workers.get(name);
    if (known) return known.worker;
    const worker = await this.#world.worker(name);
    const { revision } = await worker.client().put('name', name);
    this.#workers.set(name, { worker, revision });
    return worker;
  }

  async take(step: Step): Promise<Outcome | null> {
    if (step.kind === 'command') return this.#command(step);
    if ('name' in step) return this.#login(step);
    const dev = this.#dev;
    if (step.kind === 'wipe' && dev) {
      rmSync(join(this.#pathOf(dev), '.wrangler'), { recursive: true, force: true });
    } else if (step.kind === 'stop') {
      this.#world.stopDev();
      this.#dev = undefined;
    } else if (step.kind === 'dev' && !dev) {
      const { url, secret: token } = await this.#worker(DEV);
      this.#world.announceDev(this.#pathOf(step.folder), { url: `${url}/edgetcd`, token });
      this.#dev = step.folder;
    } else if (step.kind === 'move' && !dev) {
      const from = this.#pathOf(step.folder);
      this.#paths.set(step.folder, `${this.#paths.get(step.folder)}2`);
      renameSync(from, this.#pathOf(step.folder));
    }
    return null;
  }

  async #login(step: LoginStep): Promise<Outcome> {
    const { kind, name, isByEarlier } = step;
    const program = isByEarlier ? { program: this.#earlier } : {};
    const typing = { folder: this.#pathOf(step.folder), ...program };
    const result =
      kind === 'login'
        ? await this.#world.logIn(await this.#worker(deploymentOf(step)), name, typing)
        : await this.#world.type(`${kind === 'switch' ? 'login --as' : kind} ${name}`, typing);
    return this.#outcomeOf([result], []);
  }

  async #command(step: CommandStep): Promise<Outcome> {
    const { verb, way, name } = step;
    const given = way === 'endpoints' ? await this.#worker(deploymentOf(step)) : null;
    const flags = given
      ? ` --endpoints ${given.url}/edgetcd`
      : way === 'flag'
        ? ` --profile ${name}`
        : '';
    const variables = {
      ...(given && { EDGETCD_OPERATOR_TOKEN: given.secret }),
      ...(way.endsWith('variable') && { EDGETCD_PROFILE: way === 'variable' ? name : '' }),
    };
    const results = [];
    for (const line of COMMANDS[verb]) {
      const words = line.replace('FILE', join(this.#world.home, 'saved.db')) + flags;
      results.push(await this.#world.type(words, { folder: this.#pathOf(step.folder), variables }));
      if (results.at(-1)?.code !== 0) break;
    }
    const changed: string[] = [];
    for (const [name, known] of this.#workers) {
      const etcd = known.worker.client();
      const { header } = await etcd.call('/v3/kv/range', { key: Uint8Array.of(0) });
      if (header?.revision === known.revision) continue;
      changed.push(name);
      // Both runs go on from the same keys, whatever this command has reached.
      await etcd.delete().key('visits');
      known.revision = (await etcd.put('name', name)).revision;
    }
    const outcome = this.#outcomeOf(results, changed.sort());
    // A restore prints sizes, times and ids.
    return verb === 'drill'
      ? { ...outcome, output: outcome.output.replace(/\b[\da-f.]*\d[\w,]*/g, '#') }
      : outcome;
  }

  #outcomeOf(results: readonly Awaited<ReturnType<World['type']>>[], changed: string[]): Outcome {
    const textOf = (stream: 'output' | 'errors') =>
      [...this.#workers].reduce(
        (text, [name, { worker }]) => text.replaceAll(worker.url, `http://${name}`),
        results
          .map((each) => each[stream])
          .join('')
          .replaceAll(this.#world.home, '~'),
      );
    const { code } = must(results.at(-1), 'a result');
    return { code, output: textOf('output'), errors: textOf('errors'), changed, dev: this.#dev };
  }
}
