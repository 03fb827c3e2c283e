import { createGateway, type Env, EtcdMember as Member } from '../../src/index.ts';

let isCutOff = false;

/** Members that hear nothing from each other once they are cut off. */
export class EtcdMember extends Member {
  override async fetch(request: Request): Promise<Response> {
    if (isCutOff) throw new Error('cut off');
    return super.fetch(request);
  }
}

const gateway = createGateway();

export default {
  async fetch(request: Request, env: Env, context: ExecutionContext): Promise<Response> {
    if (!request.url.endsWith('/cut-off')) return gateway.fetch(request, env, context);
    isCutOff = true;
    return new Response();
  },
};
