import { styleText } from 'node:util';
import { LOG_LEVELS, type LogLevel } from '../../shared/lib/log_level.ts';
import { withoutPasswords } from '../../shared/lib/passwords.ts';
import { asTyped } from '../../shared/lib/typed_command.ts';

type Style = 'bold' | 'dim' | 'red' | 'yellow' | 'green';

/** The properties of a terminal's stream that matter here. */
export interface Sink {
  readonly isTTY?: boolean;
  write(text: string): unknown;
}

/**
 * Prints the supervisor's lines on standard output; its errors, and the members' lines with their
 * names, on standard error. Colours appear only on a terminal.
 */
export class Console {
  private readonly out: Sink;
  private readonly err: Sink;
  private readonly level: LogLevel;

  constructor(level: LogLevel, out: Sink = process.stdout, err: Sink = process.stderr) {
    this.level = level;
    this.out = out;
    this.err = err;
  }

  line(text = ''): void {
    this.out.write(`${shown(text)}\n`);
  }

  /** A condition that may need the operator. */
  warning(text: string): void {
    this.out.write(`${this.style('yellow', shown(text), this.out)}\n`);
  }

  error(text: string): void {
    this.err.write(`${this.style('red', shown(text), this.err)}\n`);
  }

  heading(text: string): void {
    this.out.write(`${this.style('bold', text, this.out)}\n`);
  }

  /** Prints a line of a member's process, unless its level is too low. */
  memberLine(member: string, stream: 'stdout' | 'stderr', line: string): void {
    const level = lineLevel(stream, line);
    if (level === null || LOG_LEVELS.indexOf(level) < LOG_LEVELS.indexOf(this.level)) return;
    const text = withoutPasswords(line);
    const prefix = this.style('dim', `${member} |`, this.err);
    const style = level === 'error' ? 'red' : level === 'warn' ? 'yellow' : null;
    this.err.write(`${prefix} ${style === null ? text : this.style(style, text, this.err)}\n`);
  }

  /** Pads each column to the width of its widest cell. */
  table(rows: readonly (readonly string[])[]): void {
    const widths =
      rows[0]?.map((_, i) => Math.max(...rows.map((row) => row[i]?.length ?? 0))) ?? [];
    rows.forEach((row, i) => {
      const text = row
        .map((cell, j) => cell.padEnd(widths[j] ?? 0))
        .join('  ')
        .trimEnd();
      if (i === 0) this.out.write(`${this.style('dim', text, this.out)}\n`);
      else this.line(text);
    });
  }

  private style(style: Style, text: string, sink: Sink): string {
    if (sink.isTTY !== true || process.env['NO_COLOR'] !== undefined) return text;
    return styleText(style, text);
  }
}

function shown(text: string): string {
  return withoutPasswords(asTyped(text));
}

/**
 * The level of a line, or null for details that only developers of workerd need. Members begin a
 * line with its level, or log JSON with a level, like etcd. Without one, standard error means a
 * warning.
 */
export function lineLevel(stream: 'stdout' | 'stderr', line: string): LogLevel | null {
  if (line.trim() === '' || isRuntimeNoise(line)) return null;
  const named =
    /^\{.*?"level":"(debug|info|warn|error)"/.exec(line) ??
    /^\[?(debug|info|warn|error)\b/i.exec(line) ??
    // workerd's own format: "workerd/server/server.c++:123: warning: …"
    /^[\w/.+-]+:\d+: (info|warn|error)/.exec(line);
  const name = named?.[1]?.toLowerCase();
  return LOG_LEVELS.find((level) => level === name) ?? (stream === 'stdout' ? 'info' : 'warn');
}

/**
 * Native stack traces, the errors that every unreachable peer causes, and a cache of scripts that
 * workerd does not use beside some flags of V8: it then compiles a few kilobytes.
 */
function isRuntimeNoise(line: string): boolean {
  return (
    line.includes('bootstrap compile cache failed its compatibility check') ||
    /^stack: [\da-f@ /.+\w-]+(; \w+ = .*)?$/.test(line) ||
    line.includes('LLVM_SYMBOLIZER') ||
    /(disconnected|Connection reset by peer|Broken pipe|DNS lookup failed)/i.test(line)
  );
}
