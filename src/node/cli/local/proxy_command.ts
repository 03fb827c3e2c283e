import { once } from 'node:events';
import { Console } from '../../common/console.ts';
import { countBuffersAsObjects } from '../../common/external_memory.ts';
import { startProxy } from '../../proxy/proxy_server.ts';
import type { Commands, LocalCommand } from '../command.ts';
import { PROXY, readProxyOptions } from './proxy_options.ts';

export const commands: Commands<LocalCommand> = { proxy: { ...PROXY, run } };

/** Runs a proxy until a signal. */
async function run(argv: readonly string[]): Promise<void> {
  const options = readProxyOptions(argv, process.env);
  const console = new Console('info');
  for (const note of options.notes) console.warning(note);
  countBuffersAsObjects();
  const stop = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => stop.abort());
  }
  const stopped = once(stop.signal, 'abort');
  const close = await startProxy(options, console);
  const urls = options.listen.map(({ host, port }) => `${host}:${port}`).join(', ');
  console.line(`proxy is ready: ${options.isReadonly ? 'reads' : 'all requests'} on ${urls}`);
  if (!stop.signal.aborted) await stopped;
  console.line('stopping …');
  await close();
}
