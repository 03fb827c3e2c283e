import { nameProblem } from '../../shared/api/clusters/definition.ts';
import { clusterUrl } from '../../shared/api/clusters/url.ts';
import { type CommandLine, Wanted } from '../../shared/lib/command.ts';
import type { Flag } from '../../shared/lib/flags.ts';

/** The flag of the proxies, which reach a cluster by the URL of its deployment. */
export const CLUSTER_FLAG: Flag = {
  flag: 'cluster',
  value: '<name>',
  meaning: 'A named cluster of the deployment, instead of its own',
  isOwn: true,
};

/** Like etcdctl, accepts a host and a port without a scheme. */
export function withScheme(text: string, scheme = 'http'): string {
  const trimmed = text.trim();
  return trimmed.includes('://') ? trimmed : `${scheme}://${trimmed}`;
}

/**
 * The URL of a server or of a path below it, without a trailing slash. As in Go, `:2379` is on this
 * machine, and any host may stand in brackets. @returns null if the text is no such URL
 */
export function endpointOf(text: string, scheme = 'http'): string | null {
  const whole = withScheme(text, scheme)
    .replace(/^(\w+:\/\/)(?=:\d)/, (start) => `${start}127.0.0.1`)
    .replace(/^(\w+:\/\/)\[([^:\]]+)\]/, '$1$2');
  if (/["'\s]/.test(whole) || !URL.canParse(whole)) return null;
  const { protocol, origin, pathname, search, hash } = new URL(whole);
  if (!/^https?:$/.test(protocol) || search !== '' || hash !== '') return null;
  return `${origin}${pathname}`.replace(/\/+$/, '');
}

/** Reads the value of `--endpoints`. @throws Wanted */
export function endpointUrls(text: string, scheme = 'http'): string[] {
  const urls = text.split(',').map((item) => endpointOf(item, scheme));
  if (urls.every((url) => url !== null)) return urls;
  throw new Wanted('URLs like http://127.0.0.1:2379, separated by commas');
}

/** Reads `--cluster`. @returns a function that converts the URL of a deployment to the cluster's */
export function readCluster(line: CommandLine): (url: string) => string {
  const name = line.isEmpty(CLUSTER_FLAG.flag) ? '' : line.optional(CLUSTER_FLAG.flag, String);
  const problem = name === null ? null : nameProblem(name);
  if (problem !== null) line.refuse(`--${CLUSTER_FLAG.flag}: ${problem}`);
  return (url) => (name === null ? url : clusterUrl(url, name));
}
