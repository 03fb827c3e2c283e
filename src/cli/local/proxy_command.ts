import { Console } from '../../node/common/console.ts';
import { countBuffersAsObjects } from '../../node/common/external_memory.ts';
import { nameOf } from '../../node/common/listen_url.ts';
import { notifyReady, stopSignal, untilStopped } from '../../node/common/service.ts';
import { startProxy } from '../../node/proxy/proxy_server.ts';
import type { Commands, LocalCommand } from '../command.ts';
import { PROXY, readProxyOptions } from './proxy_options.ts';

export const commands: Commands<LocalCommand> = { proxy: { ...PROXY, run } };

/** Runs a proxy until a signal. */
export async function run(argv: readonly string[]): Promise<void> {
  const options = readProxyOptions(argv, process.env);
  const console = new Console('info');
  for (const note of options.notes) console.warning(note);
  countBuffersAsObjects();
  const stop = stopSignal(console);
  const close = await startProxy(options, console);
  const urls = options.listen.map(nameOf).join(', ');
  console.line(`proxy is ready: ${options.isReadonly ? 'reads' : 'all requests'} on ${urls}`);
  void notifyReady(console);
  await untilStopped(stop);
  await close();
}
