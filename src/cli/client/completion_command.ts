import type { Commands } from '../command.ts';
import { describedAs } from '../command.ts';
import { COMMANDS, loadCommand, wordsOf } from '../commands.ts';
import { badArguments } from '../failure.ts';
import type { Task } from '../task.ts';

export const commands: Commands = {
  completion: {
    about: 'Prints a script by which a shell completes commands and flags.',
    usage: '<bash|zsh|fish> [flags]',
    examples: [
      'completion bash > ~/.local/share/bash-completion/completions/edgetcd',
      'completion zsh > ~/.zfunc/_edgetcd',
      'completion fish > ~/.config/fish/completions/edgetcd.fish',
    ],
    run: completion,
  },
};

/** What may follow the words so far: `lease` has its commands, `lease grant` its flags. */
type Words = ReadonlyMap<string, readonly string[]>;

async function allWords(): Promise<Words> {
  const words = new Map<string, string[]>();
  const add = (before: string, word: string): void => {
    const known = words.get(before) ?? [];
    if (!known.includes(word)) words.set(before, [...known, word]);
  };
  for (const name of COMMANDS.keys()) {
    const [first = '', second] = wordsOf(name);
    add('', first);
    if (second !== undefined) add(first, second);
    const flags = describedAs(name, await loadCommand(name)).flags.flatMap(([, each]) => each);
    for (const { flag } of [...flags, { flag: 'help' }]) add(wordsOf(name).join(' '), `--${flag}`);
  }
  return words;
}

async function completion({ args, out }: Task): Promise<void> {
  const [shell, ...more] = args;
  const script = shell === undefined || more.length > 0 ? undefined : SCRIPTS[shell];
  if (script === undefined) throw badArguments('completion needs the shell: bash, zsh or fish');
  out.line(script(await allWords()));
}

/** The branches of a `case` over the words before the cursor. */
function branches(words: Words, set: (list: string) => string): string {
  return [...words]
    .map(([before, list]) => `    '${before}') ${set(list.join(' '))} ;;`)
    .join('\n');
}

/** The part of the scripts for bash and zsh that looks up what may follow the words so far. */
const search = (words: Words): string => `  while :; do
    case $before in
${branches(words, (list) => `list='${list}'`)}
    esac
    [[ -n $list || $before != *' '* ]] && break
    before=\${before% *}
  done`;

const SCRIPTS: Readonly<Record<string, (words: Words) => string>> = {
  bash: (words) => `_edgetcd() {
  local word=\${COMP_WORDS[COMP_CWORD]} before= i list=
  for ((i = 1; i < COMP_CWORD; i++)); do
    [[ \${COMP_WORDS[i]} == -* ]] && break
    ((i > 2)) && break
    before+="\${before:+ }\${COMP_WORDS[i]}"
  done
${search(words)}
  COMPREPLY=($(compgen -W "$list" -- "$word"))
}
complete -o default -F _edgetcd edgetcd`,
  zsh: (words) => `#compdef edgetcd
_edgetcd() {
  local before= word list=
  for word in \${words[2,CURRENT-1]}; do
    [[ $word == -* || $before == *' '* ]] && break
    before+="\${before:+ }$word"
  done
${search(words)}
  compadd -- \${=list} || _files
}
compdef _edgetcd edgetcd`,
  fish: (words) => `function __edgetcd_words
  set -l before
  for word in (commandline -opc)[2..-1]
    string match -q -- '-*' $word; and break
    test (count $before) -ge 2; and break
    set -a before $word
  end
  while true
    switch "$before"
${[...words].map(([before, list]) => `      case '${before}'\n        string split ' ' -- '${list.join(' ')}'\n        return`).join('\n')}
    end
    test (count $before) -gt 1; or return
    set -e before[-1]
  end
end
complete -c edgetcd -n 'test (count (commandline -opc)) -lt 2' -f
complete -c edgetcd -a '(__edgetcd_words)'`,
};
