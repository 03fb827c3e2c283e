/**
 * Host names as they appear in a URL: in lower case, without a port, IPv6 addresses in brackets.
 */

const THIS_MACHINE = /^(?:(?:[^.]+\.)*localhost|127(?:\.\d+){3}|0\.0\.0\.0|\[::1?\])\.?$/;
const ADDRESS = /^(?:\d+(?:\.\d+){3}|\[[\da-f:.]+\])$/;
/** Reserved for private networks: no public DNS server resolves such a name. */
const PRIVATE_NAME = /\.internal\.?$/;

/** Whether the name means the local machine wherever it is used. */
export function isThisMachine(host: string): boolean {
  return THIS_MACHINE.test(host);
}

/**
 * Whether a foreign DNS server can choose the address of the host. Through such a name a web page
 * reaches servers that listen only on loopback (DNS rebinding).
 */
export function isRebindable(host: string): boolean {
  return !(isThisMachine(host) || ADDRESS.test(host) || PRIVATE_NAME.test(host));
}
