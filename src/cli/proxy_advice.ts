import { proxyVariables } from './http_fetch.ts';
import type { Task } from './task.ts';

const VARIABLES = ['HTTPS_PROXY', 'https_proxy', 'HTTP_PROXY', 'http_proxy'];

/**
 * After a failed command that has reached no server, tells why curl may reach it: curl obeys these
 * variables by itself, and Node does not.
 */
export function noteProxy(task: Task | undefined): void {
  const target = task?.targets.find(({ replies }) => replies.areMissing);
  const name = VARIABLES.find((each) => task?.environment[each]);
  if (task === undefined || target === undefined || name === undefined) return;
  if (proxyVariables() !== undefined && target.tls === null) {
    // The error blames the cluster, also if it is the proxy that is down.
    const which = 'HTTPS_PROXY names it for https://, and HTTP_PROXY for http://';
    task.err.line(`NODE_USE_ENV_PROXY is on, so also check the proxy: ${which}.`);
    return;
  }
  const rule = `${name} is set, but a command uses that proxy only with NODE_USE_ENV_PROXY=1`;
  const flags = target.tls ? ', and without --cacert, --cert and --insecure-skip-tls-verify' : '';
  task.err.line(`${rule} (Node 22.21 or 24.5 and later)${flags}.`);
}
