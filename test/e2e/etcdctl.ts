import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { must } from '../../src/shared/lib/assert.ts';
import { isInstalled } from '../support/node/installed.ts';
import { eventually } from './cluster.ts';

/** The result of a run of etcdctl. */
export interface Ran {
  readonly code: number | null;
  readonly output: string;
  readonly errors: string;
}

/** Whether etcdctl is installed. Debian's package is etcd-client. */
export const hasEtcdctl = isInstalled('etcdctl', 'version');
export const hasEtcd = isInstalled('etcd', '--version');

/** Runs etcdctl with the v3 API against these endpoints (`host:port`). */
export class Etcdctl {
  readonly #endpoints: string;

  constructor(endpoints: readonly string[]) {
    this.#endpoints = endpoints.map((url) => url.replace('http://', '')).join(',');
  }

  /** Runs a command to its end. @param input its standard input */
  async run(args: readonly string[], input = ''): Promise<Ran> {
    const child = this.start(args);
    let [output, errors] = ['', ''];
    child.stdout.on('data', (chunk: Buffer) => {
      output += chunk.toString();
    });
    child.stderr.on('data', (chunk: Buffer) => {
      errors += chunk.toString();
    });
    // The command may end before it has read its input.
    child.stdin.on('error', () => undefined);
    child.stdin.end(input);
    await once(child, 'close');
    return { code: child.exitCode, output, errors };
  }

  /** The output of a command, which must succeed. */
  async say(...args: string[]): Promise<string> {
    const { code, output, errors } = await this.run(args);
    if (code !== 0) throw new Error(`etcdctl ${args.join(' ')}: ${code} ${errors}`);
    return output;
  }

  start(args: readonly string[]) {
    const env = { ...process.env, ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: this.#endpoints };
    return spawn('etcdctl', args, { env, stdio: ['pipe', 'pipe', 'pipe'] });
  }
}

/** The id of a follower, once all three members agree on the leader. */
export async function followerId(etcdctl: Etcdctl): Promise<string> {
  let follower: string | undefined;
  await eventually('all know the same leader', 30_000, async () => {
    const { output } = await etcdctl.run(['endpoint', 'status', '-w', 'json']);
    // Parsed from the text, because JSON.parse would round the ids.
    const numbers = (pattern: RegExp) => [...output.matchAll(pattern)].map(([, id = '']) => id);
    const ids = numbers(/"member_id":(\d+)/g);
    const leaders = numbers(/"leader":(\d+)/g);
    follower = ids.find((id) => id !== leaders[0]);
    const areAll = ids.length === 3 && leaders.length === 3;
    return areAll && new Set(leaders).size === 1 && ids.includes(must(leaders[0], 'there are 3'));
  });
  return BigInt(must(follower, 'two follow')).toString(16);
}
