import { expect, it } from 'vitest';
import { runHere } from '../../test/support/cli/run.ts';
import { isLocal } from './command.ts';
import { COMMANDS, loadCommand } from './commands.ts';

const run = (line: string) => runHere(line.split(' ').filter(Boolean));

it('the short help fits one screen, and has the commands of the emergencies', async () => {
  const lines = (await run('--help')).output.trimEnd().split('\n');
  expect(lines.length).toBeLessThan(24);
  expect(lines.filter((line) => line.length > 80 || line.includes('undefined'))).toEqual([]);
  expect(lines.join('\n')).toMatch(/ init .* doctor .* restore .*--help --all/s);
});

it('one help text lists every command, and each command has its own', async () => {
  const { output } = await run('--help --all');
  for (const name of COMMANDS.keys()) {
    expect(output).toContain(`\n  ${name}  `);
    const help = { code: 0, output: expect.stringContaining('\nExamples:\n'), errors: '' };
    expect(await run(`${name} --help`), name).toEqual(help);
  }
  expect((await run('lease')).output).toMatch(/lease keep-alive/);
  expect((await run('member -h --nonsense')).output).toMatch(/--listen-peer-urls/);
  expect((await run('snapshot save --help')).output).toMatch(/own format, which etcdutl cannot/);
  expect((await run('completion bash')).output).toMatch(/'cluster delete'\) list='--with-backups /);
}, 60_000);

it.each([
  ['--version', 0, /^edgetcd \S+, compatible with etcd /],
  ['cluster list --version', 0, /^edgetcd \S+, compatible with etcd /],
  ['gte a', 2, /^edgetcd: unknown command "gte"; did you mean get\?/],
  ['--prefix get a', 2, /did you mean --prefix=true\?/],
  ['--hex', 2, /^edgetcd: the command is missing/],
  ['lease forget', 128, /^Error: unknown command "lease forget"/],
  ['get a --nonsense', 1, /^Error: unknown flag --nonsense/],
  ['get a --endpoints=', 128, /^Error: --endpoints is empty/],
  ['proxy --nonsense', 2, /^edgetcd: 2 problems:/],
  ['compact', 128, /^Error: compaction /],
  ['snapshot', 2, /^edgetcd: <file> is missing/],
  ['snapshot a.db --cluster a/b', 2, /^edgetcd: the name of a cluster/],
  ['snapshot save', 128, /^Error: snapshot save expects one argument/],
  ['restore --rev 0 a', 128, /^Error: restore needs --rev/],
])('"%s" exits with %i', async (line, code, text) => {
  const ran = await run(line);
  expect([ran.code, ran.output + ran.errors]).toEqual([code, expect.stringMatching(text)]);
});

it('the help of a command offers the formats that it takes, and no others', async () => {
  for (const name of COMMANDS.keys()) {
    const command = await loadCommand(name);
    if (isLocal(command)) continue;
    const { output } = await run(`${name} --help`);
    const [, list = 'simple'] = /--write-out <format> +([a-z, ]+)/.exec(output) ?? [];
    expect(list.trim().split(/, | or /), name).toEqual(command.formats ?? ['simple']);
  }
  expect((await run('diff --help')).output).not.toMatch(/json|--hex/);
  expect((await run('get --help')).output).toContain('--hex');
}, 60_000);
