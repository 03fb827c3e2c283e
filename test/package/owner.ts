import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { sendSignal } from '../../src/node/supervisor/process.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { eventually } from '../e2e/cluster.ts';
import type { Block } from '../manual/markdown.ts';
import type { Account } from './account.ts';

const BLOCK_MS = 300_000;

/** The owner of a Worker, with a shell in the project's folder. */
export class Owner {
  readonly account: Account;
  readonly project: string;
  readonly #environment: NodeJS.ProcessEnv;

  constructor(project: string, account: Account, environment: NodeJS.ProcessEnv) {
    const home = join(project, '..', 'home');
    this.account = account;
    this.project = project;
    this.#environment = {
      ...environment,
      NO_COLOR: '1',
      XDG_CONFIG_HOME: home,
      XDG_STATE_HOME: home,
    };
  }

  /** Does what a block of the manual says. Each has a new shell. @returns its output */
  async follow({ language, code, directives }: Block, variables = {}): Promise<string> {
    const { file, prints, streams, fails, 'not run': reason } = directives;
    if (file !== undefined) writeFileSync(join(this.project, file), code);
    if (language !== 'sh' || reason !== undefined) return '';
    const script = code
      .replace(/https:\/\/[\w-]+\.example\.workers\.dev/g, this.account.url)
      .replaceAll('~/', `${join(this.project, '..')}/`);
    const { output, status } = await this.#shell(script, variables, streams);
    expect(output, code).toContain(prints ?? streams ?? fails ?? '');
    if (streams === undefined) expect(status === 0, code + output).toBe(fails === undefined);
    return output;
  }

  /** Runs commands that must succeed. */
  run(code: string): Promise<string> {
    return this.follow({ line: 0, language: 'sh', code, directives: {} });
  }

  /** Visits the app. @returns its count of visits */
  async visit(): Promise<number> {
    const text = await (await fetch(this.account.url)).text();
    expect(text).toMatch(/^visit \d+$/);
    return Number(text.slice('visit '.length));
  }

  /** Writes a key. @returns its revision */
  async put(key: string, value: string, flags = ''): Promise<number> {
    const reply = await this.run(`npx edgetcd put ${key} ${value} ${flags} -w json 2>/dev/null`);
    return JSON.parse(reply).header.revision;
  }

  async get(key: string, flags = ''): Promise<string> {
    return (await this.run(`npx edgetcd get ${key} ${flags} --print-value-only`)).trim();
  }

  /** Waits for a backup with this revision. @returns its name */
  async backupOf(revision: number, cluster = ''): Promise<string> {
    let name = '';
    await eventually('a backup is saved', 120_000, async () => {
      // A cluster that sleeps may put a backup off for minutes, and a write wakes it.
      const base = cluster && `/clusters/${cluster}`;
      await (await this.atRoute(`${base}/v3/kv/deleterange`, { key_utf8: 'absent' })).text();
      const response = await this.atRoute(`${base}/backups`);
      const names = [...(await response.text()).matchAll(/edgetcd\/[^"]*-r(\d+)-\w+\.snapshot/g)];
      name = names.find((match) => Number(match[1]) >= revision)?.[0] ?? '';
      return name !== '';
    });
    return name;
  }

  /** A request to the owner's route, by default with the current secret. */
  atRoute(path: string, body?: object, token = this.secret): Promise<Response> {
    const init = body && { method: 'POST', body: JSON.stringify(body) };
    const headers = { authorization: `Bearer ${token}` };
    return fetch(`${this.account.url}/edgetcd${path}`, { ...init, headers });
  }

  get secret(): string {
    return this.account.live.secrets['EDGETCD_OPERATOR_TOKEN'] ?? '';
  }

  async #shell(script: string, variables: object, until: string | undefined) {
    const args = ['-ec', `${await this.account.shell()}\n${script}`];
    const env = { ...this.#environment, ...variables };
    // In a process group of its own, so that the shell's children end with it.
    const child = spawn('bash', args, { cwd: this.project, env, detached: true });
    const stop = () => sendSignal(-must(child.pid, 'it has started'), 'SIGKILL');
    let output = '';
    child.stdin.end();
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk: Buffer) => {
        output += chunk.toString();
        if (until !== undefined && output.includes(until)) stop();
      });
    }
    const timer = setTimeout(stop, BLOCK_MS);
    await once(child, 'close').finally(() => clearTimeout(timer));
    return { output, status: child.exitCode };
  }
}
