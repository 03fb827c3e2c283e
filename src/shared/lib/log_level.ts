export const LOG_LEVELS = ['debug', 'info', 'warn', 'error'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

/**
 * Parses one of etcd's levels, in lower or upper case. The levels above `error`, at which etcd
 * exits, count as `error`.
 */
export function parseLogLevel(text: string): LogLevel | null {
  const name = text === text.toUpperCase() ? text.toLowerCase() : text;
  if (['dpanic', 'panic', 'fatal'].includes(name)) return 'error';
  return LOG_LEVELS.find((level) => level === name) ?? null;
}
