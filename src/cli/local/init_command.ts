import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { createInterface } from 'node:readline/promises';
import { Console } from '../../node/common/console.ts';
import { oneOf } from '../../node/common/flag_values.ts';
import { StartError } from '../../node/common/start_error.ts';
import { packageDirectory, templateDirectory } from '../../node/tools.ts';
import { type Command, CommandLine } from '../../shared/lib/command.ts';
import type { Commands, LocalCommand } from '../command.ts';
import { writeChange } from '../init/change.ts';
import { DEFAULT_MEMBERS, MEMBER_CHOICES } from '../init/members.ts';
import { nextSteps } from '../init/next_steps.ts';
import { packageSpec } from '../init/package_spec.ts';
import { type Plan, planProject } from '../init/plan.ts';
import { isStandalone, planStandalone } from '../init/standalone.ts';
import { ownConfiguration } from './wrangler.ts';

const COMMAND: Command = {
  name: 'npx edgetcd init',
  about: 'Adds edgetcd to a project, or creates one: a Worker, its configuration and a test.',
  usage: '[directory] [flags]',
  flags: [
    [
      'Flags',
      [
        {
          flag: 'members',
          value: '<count>',
          fallback: String(DEFAULT_MEMBERS),
          meaning: '1, 3 or 5 members; 1 fits a small app and the Free plan',
        },
        {
          flag: 'standalone',
          meaning: 'Configure edgetcd as a Worker of its own, with its HTTP API',
        },
        { flag: 'yes', meaning: 'Change existing files without asking' },
        { flag: 'dry-run', meaning: 'Only show what would change' },
      ],
    ],
  ],
  notes: ['It never replaces a file. It shows each change, and asks before it changes a file.'],
  examples: [
    'npx edgetcd init',
    'npx edgetcd init my-worker --members 1',
    'npx edgetcd init --standalone',
  ],
};

export const commands: Commands<LocalCommand> = { init: { ...COMMAND, run } };

const KEPT_MEMBERS =
  '--members leaves this configuration as it is: before the first deploy, edit ETCD_INITIAL_CLUSTER; ' +
  'afterwards, use `edgetcd member add` or `edgetcd member remove`';

const console = new Console('info');

async function run(argv: readonly string[]): Promise<void> {
  const line = new CommandLine(COMMAND, argv);
  const members = line.value('members', (text) => Number(oneOf(text, Object.keys(MEMBER_CHOICES))));
  line.check(1);
  const directory = resolve(line.args[0] ?? '.');
  const spec = packageSpec(packageDirectory, directory);
  const given = [directory, templateDirectory, spec, members] as const;
  const plan =
    line.isOn('standalone') || isStandalone(directory)
      ? planStandalone(...given, readFileSync(ownConfiguration, 'utf8'))
      : planProject(...given);
  show(plan);
  if (plan.setsMembers) console.line(`members ${members}: ${MEMBER_CHOICES[members]}`);
  else if (line.has('members')) console.warning(KEPT_MEMBERS);
  if (line.isOn('dry-run') || !(await isAgreed(plan, line.isOn('yes')))) return;
  for (const change of plan.changes) writeChange(directory, change);
  const place = relative(process.cwd(), directory);
  const steps = nextSteps(directory, process.env['npm_config_user_agent']);
  console.line(`\nNext: ${[...(place === '' ? [] : [`cd ${place}`]), ...steps].join(', ')}`);
}

function show({ changes, manual, notes }: Plan): void {
  if (changes.length + manual.length === 0) console.line('The project has everything it needs.');
  for (const { path, adds } of changes) {
    console.line(adds === null ? `create  ${path}` : `change  ${path}: add ${adds}`);
  }
  for (const tip of changes.flatMap(({ tips = [] }) => tips)) console.line(`tip     ${tip}`);
  for (const note of notes) console.line(`note    ${note}`);
  for (const step of manual) console.warning(`by hand ${step}`);
}

/** Asks before existing files change. @throws StartError without a terminal to ask at */
async function isAgreed({ changes }: Plan, isForced: boolean): Promise<boolean> {
  if (changes.length === 0) return false;
  if (isForced || changes.every(({ adds }) => adds === null)) return true;
  if (!process.stdin.isTTY) {
    throw new StartError('there is no terminal to ask at: --yes changes the existing files');
  }
  const terminal = createInterface({ input: process.stdin, output: process.stdout });
  // Ctrl-C and Ctrl-D close the terminal, after which older versions of Node never answer.
  const closed = once(terminal, 'close').then(() => '');
  const question = terminal.question('Change the existing files? [y/N] ').catch(() => '');
  const answer = await Promise.race([question, closed]);
  terminal.close();
  return /^y(es)?$/i.test(answer.trim());
}
