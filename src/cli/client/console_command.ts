import { END_SIGNALS } from '../../node/common/signals.ts';
import { ConsoleServer } from '../../node/proxy/console_server.ts';
import { isOwnerUrl } from '../../shared/api/owner_route.ts';
import { messageOf } from '../../shared/lib/error.ts';
import type { Commands } from '../command.ts';
import { adviceOnEndpoint, checkOwner } from '../endpoint_advice.ts';
import { badArguments, Failure } from '../failure.ts';
import type { Task } from '../task.ts';

/** A token that is not used ends after 150 seconds or more. */
const TOKEN_MS = 120_000;

export const commands: Commands = {
  console: {
    about: 'Serves the console on this machine, for any cluster: also for an etcd.',
    usage: '[flags]',
    flags: [
      { flag: 'port', value: '<port>', meaning: 'The port on 127.0.0.1', fallback: 'any' },
      { flag: 'open', meaning: 'Open the page in the browser' },
    ],
    notes: [
      'The URL contains a secret: whoever knows it uses the cluster on this machine as you do. With a',
      'user or a profile, the page needs no login. It ends with Ctrl-C.',
    ],
    examples: ['console --open', 'console --endpoints https://etcd.example.com --user ann'],
    run: runConsole,
  },
};

async function runConsole(task: Task): Promise<void> {
  const given = task.text('port') ?? 'any';
  const port = given === 'any' ? 0 : Number(given);
  if (!Number.isInteger(port) || port < 0 || port > 65_535) {
    throw badArguments(`--port must be a number up to 65535, not "${given}"`);
  }
  const { target } = task;
  const user = (await target.auth())?.username ?? null;
  const logIn = renewed(() => target.token());
  // A wrong password, secret or endpoint is reported here, and not to the page.
  await logIn();
  const [first = ''] = target.deploymentUrls;
  if (isOwnerUrl(first)) await checkOwner(target, first);
  const advice = await adviceOnEndpoint(target);
  if (advice !== null) throw advice;
  const token = async () => {
    const bare = await logIn();
    return bare && target.replies.scheme + bare;
  };
  const console = {
    warning: (text: string): void => {
      task.err.line(text);
      task.err.flush();
    },
  };
  const ended = new Promise((resolve) => {
    for (const signal of END_SIGNALS) process.once(signal, resolve);
  });
  const [tls, isReadonly] = [target.tls, target.access.read_only === true];
  const options = { endpoints: target.urls, tls, isReadonly, port, token, console };
  const server = await ConsoleServer.open({ ...options, target: target.printed }).catch(
    (error: unknown) => {
      throw new Failure(messageOf(error));
    },
  );
  // The page can ask neither for its user nor for the name of its cluster.
  const { cluster: name } = target.access;
  const query = new URLSearchParams({ ...(user !== null && { user }), ...(name && { name }) });
  const url = query.size === 0 ? server.url : `${server.url}?${query}`;
  task.out.line(url);
  task.out.flush();
  if (task.line.isOn('open')) await openBrowser(url, console.warning);
  await ended;
  server.close();
}

/** Logs in again when the last token may have ended. */
function renewed(logIn: () => Promise<string | null>): () => Promise<string | null> {
  let current: Promise<string | null> | null = null;
  let startMs = 0;
  return () => {
    if (current !== null && performance.now() - startMs < TOKEN_MS) return current;
    startMs = performance.now();
    const asked = logIn();
    current = asked;
    asked.catch(() => {
      if (current === asked) current = null;
    });
    return asked;
  };
}

async function openBrowser(url: string, warn: (text: string) => void): Promise<void> {
  const { spawn } = await import('node:child_process');
  // Not by cmd.exe, for which an & ends the URL.
  const [program, ...args] =
    process.platform === 'darwin'
      ? ['open']
      : process.platform === 'win32'
        ? ['rundll32', 'url.dll,FileProtocolHandler']
        : ['xdg-open'];
  const child = spawn(program ?? '', [...args, url], { stdio: 'ignore', detached: true });
  child.on('error', () => warn('no browser was found: open the URL yourself'));
  child.unref();
}
