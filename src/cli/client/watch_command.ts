import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { keyValueOf } from '../../browse/keys.ts';
import { EtcdWatchCompactedError, type WatchBatch, type WatchEvent } from '../../client/index.ts';
import { type ClientCommand, type Commands, parse } from '../command.ts';
import { badArguments, Exit, Failure } from '../failure.ts';
import { wholeNumber } from '../parsed.ts';
import { Task } from '../task.ts';
import { argumentBytes, messageFields, messageJson, quoted, words } from './go_text.ts';
import { printHeader, printKey, printKeyFields } from './print.ts';

const WATCH: ClientCommand = {
  about: 'Shows changes as they happen, until Ctrl-C.',
  usage: '[key] [range end] [flags] [-- command …]',
  formats: ['simple', 'json', 'fields'],
  hasHex: true,
  flags: [
    { flag: 'prefix', meaning: 'All keys with the prefix' },
    { flag: 'rev', value: '<revision>', meaning: 'Begin with the changes of this revision' },
    { flag: 'prev-kv', meaning: 'Print the previous value, too' },
    { flag: 'progress-notify', meaning: 'Also print up to which revision nothing has changed' },
    { flag: 'interactive', short: 'i', meaning: 'Read watches from the standard input' },
  ],
  notes: [
    'ETCDCTL_WATCH_KEY and ETCDCTL_WATCH_RANGE_END take the place of the arguments.',
    'A command after -- runs for each change, with ETCD_WATCH_EVENT_TYPE, ETCD_WATCH_KEY,',
    'ETCD_WATCH_VALUE and ETCD_WATCH_REVISION.',
  ],
  examples: ['watch --prefix config/', 'watch config/color -- ./reload.sh'],
  run: watch,
};

export const commands: Commands = { watch: WATCH };

async function watch(task: Task): Promise<void> {
  if (task.line.isOn('interactive')) return watchLines(task);
  await watchKeys(task);
}

/** Starts a watch for each line such as `watch key --prefix`. */
async function watchLines(task: Task): Promise<never> {
  const failed = new AbortController();
  const running: Promise<void>[] = [];
  for await (const line of createInterface({ input: task.input, signal: failed.signal })) {
    const [name, ...argv] = words(line);
    if (name !== 'watch') {
      task.err.line(`Invalid command ${line} (only support watch)`);
      task.err.flush();
      continue;
    }
    const below = new Task(parse('watch', WATCH, argv), task);
    running.push(watchKeys(below, task).catch((error) => failed.abort(error)));
  }
  if (failed.signal.aborted) throw failed.signal.reason;
  throw new Failure('Error reading watch request line: EOF', Exit.input);
}

/** @param owner has the client of the watch */
async function watchKeys(task: Task, owner = task): Promise<void> {
  const { line, rest } = task;
  const [key, end] = keysOf(task);
  const etcd = await owner.etcd();
  const watcher = etcd.watch();
  if (line.isOn('prefix')) watcher.prefix(key);
  else if (end === undefined) watcher.key(key);
  else watcher.inRange({ start: key, end });
  const revision = wholeNumber(task, 'rev');
  if (revision > 0) watcher.startRevision(revision);
  if (line.isOn('prev-kv')) watcher.withPreviousKV();
  try {
    for await (const batch of (await watcher.create()).batches()) {
      const isProgress = batch.events.length === 0;
      if (isProgress && !line.isOn('progress-notify')) continue;
      if (isProgress) task.out.line(`progress notify: ${batch.revision}`);
      print(task, batch);
      task.out.flush();
      for (const event of rest === null ? [] : batch.events) await runFor(event, rest ?? []);
    }
  } catch (error) {
    if (!(error instanceof EtcdWatchCompactedError)) throw error;
    const from = `the history begins at revision ${error.compactRevision}`;
    throw new Failure(`watch was canceled (${error.message}): ${from}`, Exit.interrupted);
  }
}

function keysOf({ line, args, rest, environment }: Task): [key: Uint8Array, end?: Uint8Array] {
  const given = args.slice(0, args.length - (rest?.length ?? 0));
  const { ETCDCTL_WATCH_KEY: key, ETCDCTL_WATCH_RANGE_END: end } = environment;
  if (!key && end) {
    const text = `ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=${quoted(end)}`;
    throw badArguments(text);
  }
  if (key && given.length > 0) {
    throw badArguments('bad number of arguments (found conflicting environment key)');
  }
  if (rest?.length === 0) {
    throw badArguments('bad number of arguments (found separator --, but no commands)');
  }
  const [first, second, ...more] = key ? [key, ...(end ? [end] : [])] : given;
  if (first === undefined || more.length > 0) throw badArguments('bad number of arguments');
  if (second === undefined) return [argumentBytes(first)];
  if (line.isOn('prefix')) throw badArguments('`range_end` and `--prefix` are mutually exclusive');
  return [argumentBytes(first), argumentBytes(second)];
}

function print(task: Task, { events, header }: WatchBatch): void {
  const { out, format } = task;
  if (format === 'json') {
    const told = messageJson('ResponseHeader', header ?? {});
    const all = events.map(eventJson).join(',');
    const state = '"CompactRevision":0,"Canceled":false,"Created":false';
    out.line(`{"Header":${told},"Events":[${all}],${state}}`);
    return;
  }
  if (format === 'fields') printHeader(out, header ?? undefined);
  for (const { type, kv, previous } of events) {
    const name = type === 'put' ? 'PUT' : 'DELETE';
    if (format === 'fields') {
      out.line(`"Type" : ${name}`);
      if (previous !== null) printKeyFields(out, keyValueOf(previous), 'Prev');
      printKeyFields(out, keyValueOf(kv));
    } else {
      out.line(name);
      if (previous !== null) printKey(task, keyValueOf(previous));
      printKey(task, keyValueOf(kv));
    }
  }
}

function eventJson({ type, kv, previous }: WatchEvent): string {
  const message = {
    type: type === 'put' ? 'PUT' : 'DELETE',
    kv: keyValueOf(kv),
    prevKv: previous === null ? undefined : keyValueOf(previous),
  };
  return `{${messageFields('Event', message).join(',')}}`;
}

/** @throws Failure if the command fails, as etcdctl does */
async function runFor(event: WatchEvent, [file = '', ...args]: readonly string[]): Promise<void> {
  const env = {
    ...process.env,
    ETCD_WATCH_REVISION: String(event.revision),
    ETCD_WATCH_EVENT_TYPE: quoted(event.type === 'put' ? 'PUT' : 'DELETE'),
    ETCD_WATCH_KEY: quoted(event.kv.keyBytes),
    ETCD_WATCH_VALUE: quoted(event.kv.valueBytes),
  };
  const child = spawn(file, args, { env, stdio: 'inherit' });
  const [code, signal] = await once(child, 'exit');
  if (code === 0) return;
  throw new Failure(`the command ${file} ended with ${signal ?? `exit code ${code}`}`);
}
