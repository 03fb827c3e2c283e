/** Set by a proxy that serves a named cluster at its root, and adds the cluster's path itself. */
export const AT_ROOT_HEADER = 'x-edgetcd-at-root';

/** The URL of a named cluster. @param url of its deployment, without a trailing slash */
export function clusterUrl(url: string, name: string): string {
  return `${url}/clusters/${name}`;
}

/** Whether the URL is that of a named cluster. */
export function isClusterUrl(url: string): boolean {
  return deploymentUrl(url) !== url;
}

/** The URL of the deployment that has the cluster at this URL. */
export function deploymentUrl(url: string): string {
  return url.replace(/\/clusters\/[^/]+$/, '');
}
