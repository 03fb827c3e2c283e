import type { LogLevel } from '../../../shared/lib/log_level.ts';
import type { MemberConfig } from '../../settings/member_config.ts';

const RANK: Readonly<Record<LogLevel, number>> = { debug: 0, info: 1, warn: 2, error: 3 };

export type Log = (level: LogLevel, message: string) => void;

/**
 * Logs to the platform's console, from the configured level on. A named cluster adds its name.
 * Messages must not contain secrets or values.
 * @param written called with each line, because the platform bills the log
 */
export function logger(
  { logLevel, definition }: Pick<MemberConfig, 'logLevel' | 'definition'>,
  written: (message: string) => void,
): Log {
  const prefix = definition === null ? '' : `${definition.name}: `;
  return (messageLevel, message) => {
    if (RANK[messageLevel] < RANK[logLevel]) return;
    console[messageLevel](prefix + message);
    written(prefix + message);
  };
}
