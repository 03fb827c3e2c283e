import { describe, expect, it } from 'vitest';
import { allowErrors } from '../../../../test/support/error_logs.ts';
import { FakeMembers } from '../../../../test/support/gateway/fake_members.ts';
import { METHODS } from '../../../shared/api/methods.ts';
import { createRouter } from '../app.ts';
import { Deployments } from '../members/deployment.ts';

type Json = Record<string, unknown>;
interface Document {
  readonly paths: Record<string, Record<string, { readonly operationId: string }>>;
  readonly components: { readonly schemas: Record<string, { readonly properties: Json }> };
}

const members = new FakeMembers({
  EDGETCD_CLUSTERS: 'open',
  PEER_SECRET: 'a secret of the peers',
});
const text = await (await members.fetch('/openapi.json')).text();
const document = JSON.parse(text) as Document;
const operations = Object.entries(document.paths).flatMap(([path, item]) =>
  Object.entries(item).map(([method, { operationId }]) => ({ method, path, operationId })),
);

describe('the OpenAPI document', () => {
  it('has every route of the router', () => {
    const { routes } = createRouter(new Deployments(), {}).app;
    expect(routes.length).toBeGreaterThan(10);
    const missing = routes.filter(({ method, path }) => {
      const pattern = new RegExp(`^${path.replace('*', '.+')}$`);
      const isMethod = (each: string) => ['ALL', 'OPTIONS', each.toUpperCase()].includes(method);
      return !operations.some((each) => pattern.test(each.path) && isMethod(each.method));
    });
    expect(missing.map(({ method, path }) => `${method} ${path}`)).toEqual([]);
  });

  it('has every method of the API', () => {
    const without = (by: string) => METHODS.filter(({ path }) => !document.paths[path]?.[by]);
    expect([without('get'), without('post')]).toMatchObject([[], [{ name: 'Hold' }]]);
  });

  it('has no operation that the gateway does not serve', async () => {
    const unserved: string[] = [];
    // The fake members' reply is no response to a transaction.
    allowErrors(/responses is not iterable/);
    for (const { method, path } of operations) {
      const isSocket = method === 'get' && /^\/(raft|v3\/(?!keys))/.test(path);
      const headers = isSocket ? { upgrade: 'websocket' } : { 'content-type': 'application/json' };
      const url = path.replace('{token}', 'a'.repeat(32)).replace(/\{\w+\}/g, 'a1');
      const { status, body } = await members.fetch(url, { method: method.toUpperCase(), headers });
      const isUnknown = status === 404 && /not found\n$/i.test(await new Response(body).text());
      if (status === 405 || isUnknown) unserved.push(`${method} ${path}`);
    }
    expect(unserved).toEqual([]);
  });

  it('takes a token or a password', () => {
    expect(document).toMatchObject({
      security: [{}, { token: [] }, { password: [] }],
      components: { securitySchemes: { password: { type: 'http', scheme: 'basic' } } },
    });
  });

  it('names each operation once, and defines all that it refers to', () => {
    const names = operations.map(({ operationId }) => operationId);
    expect(new Set(names).size).toBe(names.length);
    const referred = text.match(/(?<="#\/components\/schemas\/)[^"]+/g) ?? [];
    expect(referred.length).toBeGreaterThan(100);
    expect(referred.filter((name) => !document.components.schemas[name])).toEqual([]);
  });

  it('describes fields as the gateway reads and writes them', () => {
    expect(document.components.schemas['etcdserverpb.RangeRequest']?.properties).toMatchObject({
      key: { type: 'string', contentEncoding: 'base64' },
      key_utf8: { type: 'string' },
      prefix: { type: 'boolean' },
      limit: { type: 'string', format: 'int64' },
      sort_order: { enum: ['NONE', 'ASCEND', 'DESCEND'] },
    });
  });

  it('needs no member, and is the same in a named cluster', async () => {
    const closed = new FakeMembers({ ALLOW_NONE_AUTHENTICATION: '' });
    expect(await (await closed.fetch('/openapi.json')).text()).toBe(text);
    expect(closed.seen).toEqual([]);
    expect(await (await members.fetch('/clusters/a/openapi.json')).text()).toBe(text);
  });
});
