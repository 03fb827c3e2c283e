import { Etcd, type Fetcher } from 'edgetcd/client';

export interface Env {
  /** The entrypoint of the Worker that contains the cluster. */
  readonly STORE: Fetcher;
}

/** A visitor who could name any key could fill the store. */
const CHOICES = ['coffee', 'tea'];

/** A poll: POST /<choice> votes, and GET / returns the result. */
export default {
  async fetch(request: Request, env: Env): Promise<Response> {
    const votes = new Etcd({ binding: env.STORE, request }).namespace('votes/');
    if (request.method === 'GET') return Response.json(await votes.getAll().numbers());
    const choice = new URL(request.url).pathname.slice(1);
    if (!CHOICES.includes(choice)) return new Response(null, { status: 404 });
    await votes.increment(choice);
    return new Response(null, { status: 204 });
  },
};
