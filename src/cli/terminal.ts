import { createInterface } from 'node:readline/promises';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import type { AuthOptions } from '../client/index.ts';
import type { Environment } from '../shared/lib/command.ts';
import { badArguments } from './failure.ts';
import { Output, type Sink } from './output.ts';

/** Where a command reads and writes. */
export interface Streams {
  /** Data. */
  readonly out: Output;
  /** Everything else. */
  readonly err: Output;
  readonly input: Readable & Partial<Pick<NodeJS.ReadStream, 'isTTY' | 'setRawMode'>>;
  readonly environment: Environment;
}

export function streamsOf(
  source: Pick<NodeJS.Process, 'stdin' | 'env'> & {
    readonly stdout: Sink;
    readonly stderr: Sink;
  } = process,
): Streams {
  return {
    out: new Output(source.stdout),
    err: new Output(source.stderr, 0),
    // Node opens it at the first use. A command that runs wrangler leaves it to wrangler.
    get input() {
      return source.stdin;
    },
    environment: source.env,
  };
}

/** All bytes of the standard input. */
export async function readInput({ input }: Streams): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of input) chunks.push(Buffer.from(chunk));
  return Buffer.concat(chunks);
}

/** The first line of the standard input. */
export async function readLine({ input }: Streams): Promise<string> {
  return (await text(input)).split('\n', 1)[0]?.trimEnd() ?? '';
}

const CTRL_C = '\u0003';
/** Windows sends the second. */
const BACKSPACES = ['\u007f', '\b'];

/** Asks for a password, which stays invisible. @throws Failure without a terminal */
export async function readSecret(
  { input, err }: Streams,
  question: string,
  instead = 'the password: use --user name:password',
): Promise<string> {
  if (!input.isTTY || !input.setRawMode) {
    throw badArguments(`there is no terminal to ask for ${instead}`);
  }
  // First, because the terminal shows what the user types before.
  input.setRawMode(true);
  err.text(question);
  let secret = '';
  try {
    for await (const chunk of input.iterator({ destroyOnReturn: false })) {
      for (const character of String(chunk)) {
        if (character === '\r' || character === '\n') return secret;
        if (character === CTRL_C) throw badArguments('interrupted');
        secret = BACKSPACES.includes(character) ? secret.slice(0, -1) : secret + character;
      }
    }
  } finally {
    input.setRawMode(false);
    err.text('\n');
  }
  return secret;
}

/**
 * The login of a flag such as `--user name:password`. Asks for a password that is missing.
 * @param password of a flag of its own, or null
 */
export async function loginOf(
  streams: Streams,
  user: string,
  password: string | null,
  question: string,
): Promise<AuthOptions> {
  const colon = password === null ? user.indexOf(':') : -1;
  if (colon >= 0) return { username: user.slice(0, colon), password: user.slice(colon + 1) };
  return { username: user, password: password ?? (await readSecret(streams, question)) };
}

/** Whether a person can answer questions. */
export function hasTerminal({ input, err }: Streams): boolean {
  return input.isTTY === true && err.isTerminal;
}

/** Asks a question that only `y` or `yes` affirms. */
export async function isConfirmed({ input, err }: Streams, question: string): Promise<boolean> {
  err.text(`${question} [y/N] `);
  const terminal = createInterface({ input });
  const answer = await terminal.question('');
  terminal.close();
  return /^y(es)?$/i.test(answer.trim());
}
