import { intBetween, seededPrng } from '../../src/shared/lib/prng.ts';

/**
 * A drawn script of an owner, and the cluster that the owner means by each of its commands. The
 * owner logs in, with the earlier release or the later one, and works in a monorepo, a project, its
 * clone and a folder without a project. Folders move, and `edgetcd dev` starts, stops and loses its
 * data. A request to any port that the model has not opened is answered in memory (world.ts).
 */

/** What the owner works on: a monorepo, a blog, or neither. */
type Work = 'store' | 'blog' | 'none';

interface Folder {
  readonly work: Work;
  /** The folder of the nearest Worker. */
  readonly project?: string;
  readonly hasMembers?: boolean;
}

export const FOLDERS = {
  repo: { work: 'store' },
  'repo/scripts': { work: 'store' },
  'repo/apps/store': { work: 'store', project: 'repo/apps/store', hasMembers: true },
  'repo/apps/store/src': { work: 'store', project: 'repo/apps/store', hasMembers: true },
  'repo/apps/web': { work: 'store', project: 'repo/apps/web' },
  'code/blog': { work: 'blog', project: 'code/blog', hasMembers: true },
  'tmp/blog': { work: 'blog', project: 'tmp/blog', hasMembers: true },
  notes: { work: 'none' },
} as const satisfies Record<string, Folder>;
export type FolderName = keyof typeof FOLDERS;
export const folderOf = (name: FolderName): Folder => FOLDERS[name];

/** The deployments of each work, by the names of their profiles. */
export const DEPLOYMENTS: Readonly<Record<Work, Readonly<Record<string, string>>>> = {
  store: { prod: 'store', staging: 'store-staging' },
  blog: { prod: 'blog', preview: 'blog-preview' },
  none: { tools: 'tools' },
};
export const DEV = 'dev';

export const COMMANDS = {
  put: ['put name changed'],
  del: ['del --prefix na --yes'],
  incr: ['incr visits'],
  get: ['get name'],
  profiles: ['profiles'],
  drill: ['snapshot FILE', ...Array(2).fill('restore --in-place --snapshot FILE')],
} as const satisfies Record<string, readonly string[]>;
export type Verb = keyof typeof COMMANDS;

export interface LoginStep {
  readonly kind: 'login' | 'switch' | 'logout';
  readonly folder: FolderName;
  readonly name: string;
  /** The earlier release runs it in both runs, as before an upgrade. */
  readonly isByEarlier: boolean;
}

export interface CommandStep {
  readonly kind: 'command';
  readonly folder: FolderName;
  readonly verb: Verb;
  readonly way: 'bare' | 'flag' | 'variable' | 'endpoints' | 'empty variable';
  /** The profile, for the ways that name one. */
  readonly name: string;
}

export type Step =
  | LoginStep
  | CommandStep
  | { readonly kind: 'move'; readonly folder: 'repo' | 'code/blog' }
  | { readonly kind: 'dev'; readonly folder: 'repo/apps/store' | 'code/blog' }
  | { readonly kind: 'wipe' | 'stop' };

export function drawScript(seed: number): Step[] {
  const prng = seededPrng(seed);
  const pick = <T>(choices: readonly T[]) => choices[intBetween(prng, 0, choices.length - 1)] as T;
  const all = Object.keys(FOLDERS) as FolderName[];
  const ofWork = (work: Work) => all.filter((each) => FOLDERS[each].work === work);
  const steps: Step[] = [];
  const upgradeAt = intBetween(prng, 0, 3);
  for (let session = 0; session < 6; session++) {
    const work = pick(['store', 'store', 'store', 'blog', 'blog', 'none'] as const);
    const names = Object.keys(DEPLOYMENTS[work]);
    const projects = ofWork(work).filter((each) => folderOf(each).hasMembers);
    const kind = pick([...Array(6).fill('login'), 'switch', 'logout']);
    const isByEarlier = session < upgradeAt || prng.next() < 0.1;
    const folder = pick([...ofWork(work), ...projects, ...projects.slice(0, 1)]);
    steps.push({ kind, folder, name: pick(names), isByEarlier });
    for (let count = intBetween(prng, 2, 5); count > 0; count--) {
      if (prng.next() < 0.25) {
        steps.push(
          pick<Step>([
            { kind: 'move', folder: pick(['repo', 'code/blog'] as const) },
            { kind: 'move', folder: work === 'store' ? 'repo' : 'code/blog' },
            { kind: 'dev', folder: work === 'store' ? 'repo/apps/store' : 'code/blog' },
            { kind: pick(['wipe', 'stop'] as const) },
            { kind: 'stop' },
          ]),
        );
      }
      const at = pick(pick([ofWork(work), ofWork(work), all]));
      const verbs = ['put', 'put', 'del', 'del', 'incr', 'get', 'get', 'profiles'] as const;
      const verb = prng.next() < 0.03 ? 'drill' : pick(verbs);
      const ways = ['flag', 'flag', 'variable', 'endpoints', 'empty variable'] as const;
      const way = verb !== 'profiles' && prng.next() < 0.3 ? pick(ways) : 'bare';
      const name = pick(Object.keys(DEPLOYMENTS[FOLDERS[at].work]));
      steps.push({ kind: 'command', folder: at, verb, way, name });
    }
  }
  return steps;
}

export const deploymentOf = ({ folder, name }: LoginStep | CommandStep) =>
  DEPLOYMENTS[FOLDERS[folder].work][name] as string;

export interface Meaning {
  /** Null: the owner has named none, and nothing should change. */
  readonly deployment: string | null;
  /** The login or the switch on which the owner relies. */
  readonly login?: LoginStep | undefined;
}

/**
 * The owner means the last login for the same work, wherever it was typed. A clone with a login of
 * its own is work of its own. No Worker means the login of another work's project.
 * @param logins with switches and logouts, if they have succeeded
 * @param dev the project in which it runs
 */
export function meaningOf(
  step: CommandStep | LoginStep,
  logins: readonly LoginStep[],
  dev?: string,
): Meaning {
  const { work, project, hasMembers } = folderOf(step.folder);
  const { way, verb } = step.kind === 'command' ? step : { way: 'flag', verb: step.kind };
  if (way === 'endpoints') return { deployment: deploymentOf(step) };
  const isNamed = way === 'flag' || way === 'variable';
  if (!isNamed && verb !== 'profiles' && dev !== undefined && dev === project) {
    return { deployment: DEV };
  }
  const saved = logins.filter(
    ({ kind, name }) => kind !== 'logout' && (!isNamed || name === step.name),
  );
  const isEnded = (login: LoginStep) =>
    logins
      .slice(logins.indexOf(login))
      .some((it) => it.kind === 'logout' && deploymentOf(it) === deploymentOf(login));
  const usable = saved.filter((each) => !isEnded(each));
  const ofWork = usable.filter(({ folder }) => FOLDERS[folder].work === work);
  const inClone = ofWork.filter(({ folder }) => work === 'blog' && folder === step.folder);
  const common = usable.findLast(({ folder }) => !hasMembers && !folderOf(folder).project);
  const login = inClone.at(-1) ?? ofWork.at(-1) ?? common ?? (project ? undefined : usable.at(-1));
  const deployment = login ? deploymentOf(login) : null;
  return { deployment, login };
}

export function textOf(step: Step): string {
  if (step.kind === 'command') {
    const { folder, verb, way, name } = step;
    const how =
      way === 'bare' ? '' : way === 'empty variable' ? ` (${way})` : ` (${name} by ${way})`;
    return `${folder}$ ${COMMANDS[verb].join('; ')}${how}`;
  }
  if ('name' in step) {
    const by = step.isByEarlier ? ', with the earlier release' : '';
    return `${step.folder}$ ${step.kind} ${step.name} (${deploymentOf(step)})${by}`;
  }
  const texts = {
    move: 'the owner renames the folder',
    dev: 'edgetcd dev starts in',
    wipe: 'the owner deletes the .wrangler of edgetcd dev',
    stop: 'edgetcd dev stops',
  };
  return `${texts[step.kind]} ${'folder' in step ? step.folder : ''}`.trim();
}
