import { Code, EtcdError } from '../../client/index.ts';
import { withoutPasswords } from '../../shared/lib/passwords.ts';
import { asFailure, Exit, reasonOf } from '../failure.ts';
import { type Output, visible } from '../output.ts';

/** The lines that `doctor` prints, each as soon as it is known. */
export class Report {
  hasFailed = false;
  /** The figures of a soak. */
  soak: object | undefined;
  readonly #checks: { readonly level: string; readonly text: string }[] = [];
  readonly #out: Output;

  constructor(out: Output) {
    this.#out = out;
  }

  line(level: 'ok' | 'note' | 'FAIL', text: string): void {
    if (level === 'FAIL') this.hasFailed = true;
    const check = { level, text: withoutPasswords(text) };
    this.#checks.push(check);
    this.#out.line(`${level.padEnd(4)}  ${visible(check.text)}`);
    this.#out.flush();
  }

  toJSON() {
    return { ok: !this.hasFailed, checks: this.#checks, soak: this.soak };
  }

  /** Runs a check that the user may have no permission for, or that the server may not offer. */
  async optional(name: string, work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      const isDenied = asFailure(error)?.exit === Exit.denied;
      const isMissing = error.code === Code.unimplemented;
      this.line(isDenied || isMissing ? 'note' : 'FAIL', `${name}: ${reasonOf(error)}`);
    }
  }
}

/** A time as a measurement over a network deserves it. */
export function msText(ms: number): string {
  return ms >= 1_000 ? `${(ms / 1_000).toFixed(1)} s` : `${ms.toFixed(ms < 10 ? 1 : 0)} ms`;
}
