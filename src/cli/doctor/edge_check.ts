import type { Task } from '../task.ts';
import type { Report } from './report.ts';

/** Finds out whether the way to the gateway merges slashes. Like etcd, it redirects such a path. */
export async function checkSlashes(task: Task, report: Report): Promise<void> {
  const [headers, signal] = [task.target.tokenHeader, AbortSignal.timeout(task.timeoutMs)];
  const init = { redirect: 'manual', headers, signal } as const;
  const response = await task.target
    .fetch(`${task.target.urls[0]}//version`, init)
    .catch(() => null);
  await response?.text().catch(() => '');
  if (response?.status === 301) report.line('ok', 'adjacent slashes in a URL arrive unchanged');
  else if (response?.status === 200) {
    report.line('note', 'adjacent slashes in a URL are merged: write %2F in the URL of a key');
  } else report.line('note', 'the response does not show whether slashes in a URL are merged');
}
