import { expect } from 'vitest';
import type { Site } from './site.ts';

/** Calls by plain HTTP with a password, each at its first attempt. */

export const basic = (user: string, password: string) => `Basic ${btoa(`${user}:${password}`)}`;

export const ROOT_PASSWORD = 'the-password-of-root';
export const ANN_PASSWORD = 'the-password-of-ann';
export const ROOT = basic('root', ROOT_PASSWORD);
export const ANN = basic('ann', ANN_PASSWORD);
export const SECURED = {
  ALLOW_NONE_AUTHENTICATION: '',
  EDGETCD_CLUSTERS: 'on',
  ETCD_ROOT_PASSWORD: ROOT_PASSWORD,
};
export const KEY = { key_utf8: 'app/a' };

export function post(
  { binding }: Pick<Site, 'binding'>,
  path: string,
  authorization: string,
  body: object = KEY,
  more: Readonly<Record<string, string>> = {},
): Promise<Response> {
  const init = { method: 'POST', headers: { authorization, ...more }, body: JSON.stringify(body) };
  return binding.fetch(`http://etcd${path}`, init);
}

export async function statusOf(...call: Parameters<typeof post>): Promise<number> {
  const response = await post(...call);
  await response.text();
  return response.status;
}

/** Adds the user ann, who may use the keys below `app/` and the named cluster `room`. */
export async function addAnn(site: Pick<Site, 'binding'>, asRoot = ROOT): Promise<void> {
  const grant = (key_utf8: string) => ({
    name: 'app',
    perm: { permType: 'READWRITE', key_utf8, range_end_utf8: `${key_utf8}~` },
  });
  for (const [path, body] of [
    ['role/add', { name: 'app' }],
    ['role/grant', grant('app/')],
    ['role/grant', grant('clusters/room')],
    ['user/add', { name: 'ann', password: ANN_PASSWORD }],
    ['user/grant', { user: 'ann', role: 'app' }],
  ] as const) {
    expect(await statusOf(site, `/v3/auth/${path}`, asRoot, body)).toBe(200);
  }
}
