import { DurableObject } from 'cloudflare:workers';
import { createGateway, type Env as EtcdEnv } from 'edgetcd';
import { Etcd } from 'edgetcd/client';
import { FencedReports } from './fenced_reports.ts';
import { report } from './job.ts';

export { EtcdMember } from 'edgetcd';

interface Env extends EtcdEnv {
  readonly REPORTS: DurableObjectNamespace<ReportStore>;
}

const gateway = createGateway();

/** The reports, outside of etcd. */
export class ReportStore extends DurableObject {
  readonly #reports = new FencedReports(this.ctx.storage.kv);

  async write(token: number, day: string, text: string): Promise<void> {
    this.#reports.write(token, day, text);
  }

  async read(day: string): Promise<string | null> {
    return this.#reports.read(day);
  }
}

export default {
  /** Cron triggers start the job at least once, and sometimes twice. */
  async scheduled({ scheduledTime }, env, context) {
    const etcd = new Etcd({ binding: gateway.binding(env, { role: 'root', context }) });
    const day = new Date(scheduledTime).toISOString().slice(0, 10);
    console.log(`${day}: ${await report(etcd, env.REPORTS.getByName('reports'), day)}`);
  },

  async fetch(request, env) {
    const day = new URL(request.url).pathname.slice(1);
    const text = await env.REPORTS.getByName('reports').read(day);
    return new Response(text ?? 'no report\n', { status: text === null ? 404 : 200 });
  },
} satisfies ExportedHandler<Env>;
