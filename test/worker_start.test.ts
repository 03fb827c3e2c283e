import { fileURLToPath } from 'node:url';
import { runInNewContext } from 'node:vm';
import { buildSync } from 'esbuild';
import { expect, it, vi } from 'vitest';
import { workerBundle } from '../src/node/worker_bundle.mjs';

/** Notes the errors that the code makes, and those that it catches from the engine. */
function watched(code: string): string {
  const made =
    'Error = new Proxy(Error, { construct: (...a) => (saw(a[1]), Reflect.construct(...a)) });';
  return made + code.replace(/\bcatch \((\w+)\) \{/g, '$& saw($1);');
}

it('the Worker loads without an error whose stack trace would slow its start', () => {
  const entryPoints = [fileURLToPath(new URL('../src/index.ts', import.meta.url))];
  const { outputFiles } = buildSync({ ...workerBundle, entryPoints, format: 'cjs', write: false });
  const saw = vi.fn();
  const module = { exports: {} };
  const require = () => ({ DurableObject: class {}, WorkerEntrypoint: class {} });
  const globals = { saw, module, require, TextEncoder, TextDecoder, Headers, Request };
  runInNewContext(watched(outputFiles[0]?.text ?? ''), globals);
  expect(module.exports).toHaveProperty('createGateway');
  expect(saw.mock.calls).toEqual([]);
});
