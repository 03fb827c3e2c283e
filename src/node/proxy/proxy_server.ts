import type { ProxyOptions } from '../../cli/local/proxy_options.ts';
import { proxyLimits } from '../../shared/config/node/proxy.ts';
import { limits } from '../../shared/config.ts';
import { bothFamilies, claimSocket } from '../common/bind.ts';
import type { Console } from '../common/console.ts';
import { reachableHost } from '../common/listen_url.ts';
import { dialer } from '../front/endpoints.ts';
import { HttpServer } from '../front/http_server.ts';
import { Port } from '../front/port.ts';
import { systemLookup } from '../supervisor/system_resolver.ts';
import { TlsContext } from '../tls/tls_context.ts';
import { Director } from './director.ts';
import { MemberDiscovery, peersByDns } from './member_discovery.ts';
import { listMembers } from './member_list.ts';
import { ReverseProxy } from './reverse_proxy.ts';

/**
 * Searches for the members once before it listens. If the cluster is unreachable, the proxy still
 * serves, and responds with errors.
 * @returns a function that stops the proxy, and gives the requests in flight a bounded time
 * @throws StartError when an address is unavailable
 */
export async function startProxy(
  options: ProxyOptions,
  console: Pick<Console, 'line' | 'warning'>,
): Promise<() => Promise<void>> {
  const { timeouts, isReadonly, failureWaitMs, refreshIntervalMs } = options;
  const tls = await openTls(options, (text) => console.warning(text));
  const lookup = systemLookup(options.dnsServers);
  const discovery = new MemberDiscovery(options.start, {
    list: (url, search) =>
      listMembers(url, search, search === 'peers' ? tls.toPeers : tls.toClients),
    resolve: (name) => peersByDns(name, lookup),
  });
  const find = () => discovery.find();
  const director = new Director({
    find,
    failureWaitMs,
    refreshIntervalMs,
    console,
    dial: tls.toClients,
  });
  const proxy = new ReverseProxy({ endpoints: director, timeouts, isReadonly });
  const http = new HttpServer((request, response) => proxy.serve(request, response), {
    requestTimeout: limits.bodyTimeoutMs,
    warning: (text) => console.warning(text),
  });
  await director.refresh();
  for (const at of options.listen) if ('path' in at) await claimSocket(at.path);
  const port = await new Port(http, null, proxyLimits.connectionsMax).listenAtAll(
    options.listen.map(await bothFamilies(options.listen)),
    tls.listening,
  );
  const ticks = setInterval(() => director.tick(), proxyLimits.tickMs);
  return async () => {
    clearInterval(ticks);
    await port.drain(proxyLimits.stopTimeoutMs);
    port.close();
  };
}

/** As in etcd, the settings for peers also reach the client URLs if there are no others. */
async function openTls({ tls, listen }: ProxyOptions, warn: (text: string) => void) {
  const hosts = listen.flatMap((at) => ('path' in at ? [] : [reachableHost(at.host)]));
  const around = { hosts: ['localhost', ...hosts], warn };
  const clients = tls?.clients ? await TlsContext.open(tls.clients, around) : null;
  const peers = tls?.peers ? await TlsContext.open(tls.peers, around) : null;
  return {
    listening: clients,
    toClients: dialer(clients ?? peers),
    toPeers: dialer(peers),
  };
}
