import type { ComponentChildren } from 'preact';
import type { Etcd } from '../../client/index.ts';
import { Problem } from '../ui/screen.tsx';
import { useData } from '../ui/use_data.ts';
import { IndexWarning } from './index_warning.tsx';

interface IndexCheck {
  /** A write waits for this, so that nothing is written ahead of the warning. */
  readonly isDone: boolean;
  /** The warning, or why the check has failed; null if there is nothing to say. */
  readonly notice: ComponentChildren;
}

/**
 * Checks whether a write leaves the indexes of a record stale.
 * @param subject what is written, if that can change; a new subject is checked again
 */
export function useIndexWarning(
  check: (etcd: Etcd, signal: AbortSignal) => Promise<string | null>,
  subject?: unknown,
): IndexCheck {
  const { value, problem, reload } = useData(
    async (etcd, signal) => ({ subject, warning: await check(etcd, signal) }),
    [subject],
  );
  if (value === null || value.subject !== subject) {
    const notice = problem === null ? null : <Problem text={problem} retry={reload} />;
    return { isDone: false, notice };
  }
  const notice = value.warning === null ? null : <IndexWarning text={value.warning} />;
  return { isDone: true, notice };
}
