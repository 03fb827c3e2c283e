import type { PlainReply } from '../../../shared/api/call.ts';
import type { TlsFileState } from '../../../shared/api/tls_file_state.ts';
import { healthReply } from '../../../shared/metrics/health.ts';

const METRIC = 'edgetcd_tls_file_unreadable';

/**
 * Adds the state of the TLS files to /metrics and /health. The member stays healthy: a probe that
 * restarted it would stop it for good, because it cannot start with such a file.
 */
export async function withTlsFiles(
  path: string,
  reply: PlainReply,
  process: Pick<Fetcher, 'fetch'> | undefined,
): Promise<PlainReply> {
  if (process === undefined || reply.status !== 200) return reply;
  if (path !== '/metrics' && path !== '/health') return reply;
  const states = (await (await process.fetch('http://tls/')).json()) as TlsFileState[];
  if (path === '/metrics') return { ...reply, body: reply.body + render(states) };
  const notices = states
    .filter(({ isStale }) => isStale)
    .map(({ side, file }) => {
      const what = `the ${file.replace('_', ' ')} for ${side}`;
      return `cannot read ${what}: the previous content stays in use, and the log has the cause`;
    });
  if (notices.length === 0) return reply;
  const { reason } = JSON.parse(reply.body) as { reason: string };
  return { ...reply, ...healthReply(null, [reason, ...notices].filter(Boolean).join('; ')) };
}

function render(states: readonly TlsFileState[]): string {
  return [
    `# HELP ${METRIC} 1 while the member cannot read the file, and uses its previous content.`,
    `# TYPE ${METRIC} gauge`,
    ...states.map(
      ({ side, file, isStale }) => `${METRIC}{file="${file}",side="${side}"} ${+isStale}`,
    ),
    '',
  ].join('\n');
}
