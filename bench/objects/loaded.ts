import { must } from '../../src/shared/lib/assert.ts';
import { Client } from '../scale/http.ts';
import type { System } from '../system.ts';
import type { ObjectsResult } from './load_run.ts';
import type { ObjectsClient } from './objects_client.ts';

/** A cluster with objects, and the load generator that knows them. */
export interface Loaded {
  readonly system: System;
  readonly client: ObjectsClient;
  /** The result of the last run. */
  last: ObjectsResult;
}

export function urlOf({ members }: System): string {
  return must(members[0], 'a system has a member').url;
}

/** The API server does this every five minutes. @returns when the old versions are gone */
export async function compact({ system, last }: Loaded): Promise<void> {
  const client = new Client(urlOf(system), 1);
  try {
    const request = { revision: String(last.revision), physical: true };
    await client.call('/v3/kv/compaction', request);
  } finally {
    client.close();
  }
}
