import { convertV4MiniflareOptions, Miniflare, type WorkerdStructuredLog } from 'miniflare';

export type LaunchOptions = Parameters<typeof convertV4MiniflareOptions>[0];

/** Starts Workers on a free port. */
export function launchMiniflare(options: LaunchOptions): Miniflare {
  return new Miniflare(withDefaults(options));
}

/** Replaces the running Workers. */
export function redeploy(miniflare: Miniflare, options: LaunchOptions): Promise<void> {
  return miniflare.setOptions(withDefaults(options));
}

/** Without `cf`, Miniflare would fetch the properties of a request from Cloudflare. */
function withDefaults(options: LaunchOptions) {
  return convertV4MiniflareOptions({ port: 0, cf: false, handleStructuredLogs, ...options });
}

/** Miniflare's own handler takes a warning for an error. */
function handleStructuredLogs({ level, message }: WorkerdStructuredLog): void {
  console[level === 'error' || level === 'warn' ? level : 'info'](message);
}
