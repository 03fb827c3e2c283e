import { renderMarkdown } from '../table.ts';
import type { Reads, ReadsDone } from './app_worker.ts';
import { type Deployment, startDeployment } from './deployment.ts';

/** The prefix of the app's flags. It has a read lease. */
export const FLAGS = 'flags/';
export const FLAG_COUNT = 20;

/** A Worker that reads flags from a cluster in Europe, with replicas in every location. */
export class App {
  readonly url: string;
  readonly stop: Deployment['stop'];
  readonly #signal: AbortSignal;

  static async start(signal: AbortSignal): Promise<App> {
    const deployment = await startDeployment(
      {
        name: 'app',
        worker: 'app_worker.ts',
        locations: ['weur', 'weur', 'weur'],
        variables: { EDGETCD_REPLICAS: 'all' },
      },
      1,
      signal,
    );
    return new App(deployment, signal);
  }

  constructor({ url, stop }: Deployment, signal: AbortSignal) {
    this.url = url;
    this.stop = stop;
    this.#signal = signal;
  }

  /** Writes keys of 100 bytes. */
  async fill(prefix: string, count: number): Promise<void> {
    const put = (i: number) => ({ request_put: { key_utf8: prefix + i, value_utf8: VALUE } });
    for (let first = 0; first < count; first += 100) {
      const length = Math.min(100, count - first);
      await this.post('/v3/kv/txn', { success: Array.from({ length }, (_, i) => put(first + i)) });
    }
  }

  read(continent: string, reads: Reads): Promise<ReadsDone> {
    return this.post('/app', reads, continent) as Promise<ReadsDone>;
  }

  /** @throws if the request fails */
  async post(path: string, message: object, continent = 'EU'): Promise<unknown> {
    const headers = { 'cf-ipcontinent': continent };
    const init = { method: 'POST', body: JSON.stringify(message), headers, signal: this.#signal };
    const response = await fetch(this.url + path, init);
    if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
    return response.json();
  }
}

const VALUE = 'x'.repeat(100);

export function markdown(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return renderMarkdown(head, rows);
}
