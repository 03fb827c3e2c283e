import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import axe from 'axe-core';
import { type Browser, chromium, type Locator, type Page } from 'playwright-core';
import { Etcd } from '../../src/client/index.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { freeFirstPort, type RunningCluster, Workshop } from '../e2e/cluster.ts';

interface Size {
  readonly width: number;
  readonly height: number;
}

const DESKTOP: Size = { width: 1440, height: 900 };
export const PHONE: Size = { width: 390, height: 844 };

/** A cluster with its console, and a browser. */
export class Site {
  readonly etcd: Etcd;
  readonly cluster: RunningCluster;
  readonly #workshop: Workshop;
  readonly #browser: Browser;
  /** What pages have reported: errors, and what the content security policy has blocked. */
  readonly reports: string[] = [];

  private constructor(workshop: Workshop, cluster: RunningCluster, browser: Browser) {
    this.#workshop = workshop;
    this.cluster = cluster;
    this.#browser = browser;
    this.etcd = new Etcd({ endpoints: cluster.endpoints });
  }

  static async open(env: Readonly<Record<string, string>> = {}): Promise<Site> {
    const workshop = new Workshop();
    const dataDir = workshop.dataDir();
    const cluster = await workshop.launch({ dataDir, port: await freeFirstPort(), env });
    const browser = await launchBrowser();
    return new Site(workshop, cluster, browser);
  }

  get url(): string {
    return `${this.cluster.endpoints[0]}/console/`;
  }

  /** Opens a screen in a new tab, such as `#/keys`. */
  async visit(hash = '', viewport: Size = DESKTOP): Promise<Page> {
    const page = await this.#browser.newPage({ viewport, colorScheme: 'light' });
    page.on('pageerror', ({ message }) => this.reports.push(message));
    page.on('console', (message) => {
      if (/content security policy|trusted/i.test(message.text()))
        this.reports.push(message.text());
    });
    await page.goto(new URL(hash, this.url).href);
    return page;
  }

  async close(): Promise<void> {
    this.etcd.close();
    await this.#browser.close();
    await this.#workshop.clear();
  }
}

export function launchBrowser({ hasPageCache = false } = {}): Promise<Browser> {
  // Users have this cache, which keeps the sockets of a page that they have left.
  const ignoreDefaultArgs = hasPageCache ? ['--disable-back-forward-cache'] : [];
  return chromium.launch({ executablePath: browserProgram(), ignoreDefaultArgs });
}

/** The variable CHROMIUM, or `chromium` of the PATH. */
function browserProgram(): string {
  const directories = (process.env['PATH'] ?? '').split(delimiter);
  const found = directories.map((each) => join(each, 'chromium')).find((path) => existsSync(path));
  return must(process.env['CHROMIUM'] ?? found, 'install chromium, or set CHROMIUM to its path');
}

/** Lets the page write. */
export async function allowEditing(page: Page): Promise<void> {
  await page.getByRole('switch', { name: 'Allow editing' }).check();
}

/** The open key. Its row in the list has the beginning of the value, too. */
export function keyPane(page: Page): Locator {
  return page.getByRole('region', { name: 'Key', exact: true });
}

/** Replaces the text in the editor. */
export async function write(page: Page, text: string): Promise<void> {
  const content = page.locator('.cm-content[contenteditable="true"]');
  await content.fill(text);
}

/** What keeps people with a keyboard or a screen reader out, as axe finds it. */
export async function obstacles(page: Page, { withMinor = false } = {}): Promise<string[]> {
  // After a change of the theme, colours fade for a moment.
  await page.evaluate('Promise.allSettled(document.getAnimations().map((each) => each.finished))');
  // The policy of the page does not concern scripts that the browser's debugger adds.
  await page.evaluate(axe.source);
  return page.evaluate(async (withMinor) => {
    const { axe } = globalThis as unknown as { axe: typeof import('axe-core') };
    const { violations } = await axe.run();
    return violations
      .filter(({ impact }) => withMinor || impact === 'serious' || impact === 'critical')
      .map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join('\n')}`);
  }, withMinor);
}
