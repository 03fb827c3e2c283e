import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import { program } from '../support/node/program.ts';
import { eventually, freeFirstPort, type Workshop } from './cluster.ts';

/** The deployed shape, and self-hosted members behind the Node front. */
export const PATHS = ['npm run dev', 'npm start'] as const;

/** Starts three members that sleep when they are idle. @returns their URL */
export async function serve(workshop: Workshop, path: (typeof PATHS)[number]): Promise<string> {
  const [port, dataDir] = [await freeFirstPort(), workshop.dataDir()];
  const url = memberUrl(port);
  if (path === 'npm start') {
    await workshop.launch({ dataDir, port });
    return url;
  }
  const flags = [`--port=${port}`, '--ip=127.0.0.1', '--inspector-port=0', '--persist-to', dataDir];
  await workshop.program(process.execPath, [program, 'dev', ...flags]).waitFor(/Ready on/, 90_000);
  await eventually('a leader', 30_000, async () => (await fetch(`${url}/health`)).ok);
  return url;
}
