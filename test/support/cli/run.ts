import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';
import type { Sink } from '../../../src/cli/output.ts';
import { run } from '../../../src/cli/run.ts';
import { streamsOf } from '../../../src/cli/terminal.ts';
import type { Environment } from '../../../src/shared/lib/command.ts';

export interface RunOptions {
  /** The standard input, or what the user types. */
  readonly input?: string | Uint8Array;
  /** The streams are those of a terminal. */
  readonly isTTY?: boolean;
  readonly environment?: Environment;
  /** Replaces the standard output. */
  readonly stdout?: Sink;
}

/** Keeps the plans of tests out of the user's home. */
const STATE_HOME = join(tmpdir(), 'edgetcd-test-state');

/** Runs the program in this process, without the variables and profiles of the user. */
export async function runHere(
  args: readonly string[],
  { input = '', isTTY = false, environment = {}, stdout }: RunOptions = {},
): Promise<{ code: number; output: string; errors: string }> {
  const [output, errors]: [Uint8Array[], Uint8Array[]] = [[], []];
  const sink = (into: Uint8Array[]) => ({ isTTY, write: (chunk: Uint8Array) => into.push(chunk) });
  const stdin = Object.assign(new PassThrough(), { isTTY }).end(input);
  const streams = streamsOf({
    stdout: stdout ?? sink(output),
    stderr: sink(errors),
    stdin: stdin as unknown as NodeJS.Process['stdin'],
    env: { XDG_CONFIG_HOME: '/nonexistent', XDG_STATE_HOME: STATE_HOME, ...environment },
  });
  const code = await run(args, streams);
  return { code, output: `${Buffer.concat(output)}`, errors: `${Buffer.concat(errors)}` };
}

/** A server for one test, which records the requests and gives each the same response. */
export async function recordingServer(response: object | string = {}, status = 200) {
  const requests: { request: string; token: string | undefined; body: string }[] = [];
  const server = createServer(async (message, out) => {
    const { method, url, headers } = message;
    const body = await text(message);
    requests.push({ request: `${method} ${url}`, token: headers.authorization, body });
    const sent = url?.endsWith('/authenticate')
      ? { token: `of ${JSON.parse(body).name}` }
      : response;
    // Any gateway has this header, so the command does not ask whether it has reached an app.
    out.setHeader('access-control-allow-headers', 'accept, content-type, authorization');
    out.writeHead(status).end(typeof sent === 'string' ? sent : JSON.stringify(sent));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, requests };
}

/** A directory for one test. */
export function scratchDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'edgetcd-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}
