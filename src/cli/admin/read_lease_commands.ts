import type { ReadLeaseChange } from '../../client/index.ts';
import { parseDuration } from '../../shared/lib/duration.ts';
import { durationText, quoted } from '../client/go_text.ts';
import { isMessage, printMessage } from '../client/print.ts';
import type { Commands } from '../command.ts';
import { badArguments } from '../failure.ts';
import type { Task } from '../task.ts';

const FORMATS = ['simple', 'json'] as const;

export const commands: Commands = {
  'read-lease add': {
    about: 'Lets copies answer leased reads of prefixes. A write under them then waits.',
    usage: '[<prefix>…] [flags]',
    formats: FORMATS,
    flags: [
      {
        flag: 'duration',
        value: '<duration>',
        meaning: 'Of the read leases of all prefixes, from 500ms to 4s; 2s in a new cluster',
      },
    ],
    notes: ["The prefix '' is the whole store. No key under a prefix can have a lease."],
    examples: ['read-lease add flags/', 'read-lease add --duration 1s'],
    run: (task) => {
      const durationMs = durationOf(task);
      if (task.args.length + durationMs === 0) {
        throw badArguments('read-lease add needs a prefix or --duration');
      }
      return configure(task, { declare: task.args, durationMs });
    },
  },
  'read-lease remove': {
    about: 'Ends the read leases of prefixes.',
    usage: '<prefix>… [flags]',
    formats: FORMATS,
    examples: ['read-lease remove flags/'],
    run: (task) => {
      if (task.args.length === 0) throw badArguments('read-lease remove needs a prefix');
      return configure(task, { remove: task.args });
    },
  },
  'read-lease list': {
    about: 'Lists the prefixes with read leases.',
    usage: '[flags]',
    formats: FORMATS,
    examples: ['read-lease list'],
    run: (task) => {
      if (task.args.length > 0) throw badArguments('read-lease list accepts no arguments');
      return configure(task, {});
    },
  },
};

/** 0 without the flag. @throws Failure */
function durationOf({ line }: Task): number {
  const text = line.optional('duration', String);
  if (text === null) return 0;
  const ms = parseDuration(text) ?? 0;
  if (Number.isInteger(ms) && ms > 0 && ms < 2 ** 32) return ms;
  throw badArguments(`--duration must be a duration such as 2s, not "${text}"`);
}

async function configure(task: Task, change: ReadLeaseChange): Promise<void> {
  const response = await (await task.etcd()).maintenance.readLeases(change);
  if (isMessage(task)) return printMessage(task, 'ReadLeasesResponse', response);
  const { prefixes, durationMs, phase } = response;
  task.out.line(`duration: ${durationText(durationMs)}, phase: ${phase.toLowerCase()}`);
  for (const prefix of prefixes) task.out.line(quoted(prefix));
}
