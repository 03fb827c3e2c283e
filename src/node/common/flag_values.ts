import { Wanted } from '../../shared/lib/command.ts';
import { LOG_LEVELS, type LogLevel, parseLogLevel } from '../../shared/lib/log_level.ts';
import { isQuoted } from '../../shared/lib/values.ts';

/** Parsers for the values of flags. Each one throws {@link Wanted} if the text is invalid. */

export const SIZES = [1, 3, 5];

export function textValue(text: string): string {
  return text;
}

export function directory(text: string): string {
  if (!isQuoted(text)) return text;
  throw new Wanted('a directory');
}

export function portNumber(text: string): number {
  return intIn(text, 1, 65_535);
}

export function clusterSize(text: string): number {
  return Number(oneOf(text, SIZES.map(String)));
}

export function intIn(text: string, low: number, high: number): number {
  const value = Number(text);
  if (/^\d+$/.test(text) && value >= low && value <= high) return value;
  throw new Wanted(`a number from ${low} to ${high}`);
}

export function oneOf(text: string, allowed: readonly string[]): string {
  if (allowed.includes(text)) return text;
  throw new Wanted(`one of ${allowed.join(', ')}`);
}

/** A switch that is on by default: `--grpc=false` turns it off. */
export function onOff(text: string): boolean {
  return oneOf(text, ['true', 'false']) === 'true';
}

export function logLevel(text: string): LogLevel {
  const level = parseLogLevel(text);
  if (level !== null) return level;
  throw new Wanted(`one of ${LOG_LEVELS.join(', ')}`);
}

/** The name becomes part of object names (`<cluster>/<member>`). */
export function clusterName(text: string): string {
  if (/^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/.test(text)) return text;
  throw new Wanted('1 to 63 letters, digits, dots, dashes or underscores');
}

/** The URL of a server, without trailing slashes. */
export function serverUrl(text: string): string {
  const url = text.replace(/\/+$/, '');
  if (/^https?:\/\/[^/\s"'?#]+$/.test(url) && URL.canParse(url)) return url;
  throw new Wanted('like http://127.0.0.1:2379');
}

export function userAndPassword(text: string): string {
  if (/^[^:]+:/.test(text)) return text;
  throw new Wanted('name:password');
}
