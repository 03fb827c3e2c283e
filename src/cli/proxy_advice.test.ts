import { once } from 'node:events';
import { createServer } from 'node:http';
import https from 'node:https';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { recordingServer, runHere } from '../../test/support/cli/run.ts';
import { fetchWith } from './http_fetch.ts';
import { tlsAdvice } from './tls_advice.ts';

const SWITCH = /_PROXY is set, .*NODE_USE_ENV_PROXY=1/i;

/** A server that closes each connection, and records the targets of tunnels. */
async function closing() {
  const tunnels: unknown[] = [];
  const server = createServer(({ socket }) => socket.destroy());
  server.on('connect', ({ url }, socket) => {
    tunnels.push(url);
    socket.end('HTTP/1.1 502 Bad Gateway\r\n\r\n');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  return { host: `127.0.0.1:${(server.address() as AddressInfo).port}`, tunnels };
}

/** Node's switch gives the global agent the option `proxyEnv`. */
function switchOn(proxyEnv: Record<string, string>): void {
  const { globalAgent } = https;
  const options: object = { proxyEnv };
  https.globalAgent = new https.Agent(options);
  onTestFinished(() => void Object.assign(https, { globalAgent }));
}

it.each([
  ['get a', 'HTTPS_PROXY'],
  ['endpoint health', 'http_proxy'],
])('"%s" names the switch if it reaches nobody while %s is set', async (line, name) => {
  const [store, proxy] = [await closing(), await recordingServer()];
  const args = [...line.split(' '), `--endpoints=${store.host}`, '--command-timeout=200ms'];
  const [plain, told] = await Promise.all([
    runHere(args),
    runHere(args, { environment: { [name]: proxy.url } }),
  ]);
  expect(plain.errors).not.toMatch(SWITCH);
  expect(told.errors).toMatch(SWITCH);
  expect([told.code, proxy.requests]).toEqual([plain.code, []]);
});

it('an error of the server names no proxy', async () => {
  const { url } = await recordingServer({ code: 7, message: 'etcdserver: permission denied' }, 403);
  const ran = await runHere(['get', 'a', `--endpoints=${url}`], {
    environment: { HTTP_PROXY: url },
  });
  expect(ran.errors).toBe('Error: etcdserver: permission denied\n');
});

it("Node's switch also takes effect for HTTPS", async () => {
  const [store, proxy] = [await closing(), await closing()];
  const request = () => fetchWith({ endpoints: [] })(`https://${store.host}/version`, {});
  await expect(request()).rejects.toThrow();
  expect(proxy.tunnels).toEqual([]);
  switchOn({ HTTPS_PROXY: `http://${proxy.host}` });
  await expect(request()).rejects.toThrow();
  expect(proxy.tunnels).toEqual([store.host]);
});

it.each(['HTTPS_PROXY', 'HTTP_PROXY'])(
  'points to the proxy in %s, and not to the switch, if the switch is on',
  async (name) => {
    const [store, proxy] = [await closing(), await closing()];
    const environment = { [name]: `http://${proxy.host}` };
    switchOn(environment);
    const args = ['get', 'a', `--endpoints=https://${store.host}`, '--command-timeout=200ms'];
    const { errors } = await runHere(args, { environment });
    expect(errors).not.toMatch(SWITCH);
    expect(errors).toContain('NODE_USE_ENV_PROXY is on, so also check the proxy');
  },
);

it("names NODE_EXTRA_CA_CERTS if Node's agent does not know the authority", () => {
  const code = 'SELF_SIGNED_CERT_IN_CHAIN';
  const error = Object.assign(new Error('self-signed certificate in certificate chain'), { code });
  expect(tlsAdvice(error, { endpoints: [] })).toMatch(/^is refused: .* NODE_EXTRA_CA_CERTS$/);
});
