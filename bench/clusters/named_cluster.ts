import { assert } from '../../src/shared/lib/assert.ts';
import type { Client } from '../scale/http.ts';

const key = 'key';

/** A deployment as in production, and the credential that opens all of its clusters. */
export const SECURED = {
  ALLOW_NONE_AUTHENTICATION: 'no',
  ETCD_ROOT_PASSWORD: crypto.randomUUID(),
  EDGETCD_CLUSTERS: 'on',
  EDGETCD_OPERATOR_TOKEN: crypto.randomUUID(),
};
export const OPERATOR = { authorization: `Bearer ${SECURED.EDGETCD_OPERATOR_TOKEN}` };

/** The path below which a named cluster serves everything that the root serves. */
export function clusterPath(name: string): string {
  return `/clusters/${name}`;
}

export function nameOf(i: number): string {
  return `room-${i}`;
}

/** Writes the first key of a cluster, and so creates it. @throws if the cluster is not new */
export async function writeFirst(client: Client, name: string): Promise<void> {
  const body = { key_utf8: key, value_utf8: textOf(name) };
  const { header } = await client.call(`${clusterPath(name)}/v3/kv/put`, body);
  const { revision } = header as { revision: string };
  assert(revision === '2', `the first write of ${name} has revision 2, not ${revision}`);
}

/** Reads what {@link writeFirst} wrote. @throws if the value is that of another cluster */
export async function readBack(client: Client, name: string): Promise<void> {
  const path = `${clusterPath(name)}/v3/kv/range?utf8=true`;
  const { kvs } = await client.call(path, { key_utf8: key });
  const [kv] = (kvs ?? []) as { value_utf8?: string }[];
  assert(kv?.value_utf8 === textOf(name), `${name} has its own value, not ${JSON.stringify(kvs)}`);
}

function textOf(name: string): string {
  return `value of ${name}`;
}
