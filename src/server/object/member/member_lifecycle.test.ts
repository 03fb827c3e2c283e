import { afterEach, expect, it, vi } from 'vitest';
import { allowErrors } from '../../../../test/support/error_logs.ts';
import { limits } from '../../../shared/config.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { ObjectPlatform } from '../platform/object_platform.ts';
import { MemberLifecycle } from './member_lifecycle.ts';

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

it('closes the sockets that an object has kept after its cluster was deleted', async () => {
  const closed: string[] = [];
  const socket = {
    close: (_code: number, reason: string) => closed.push(reason),
    deserializeAttachment: () => ({ path: '/v3/watch', context: {}, state: null }),
  };
  const ctx = { storage: { sql: {} }, getWebSockets: () => [socket] };
  const platform = ctx as unknown as DurableObjectState;
  const lifecycle = new MemberLifecycle(new ObjectPlatform(platform));
  await lifecycle.open('edgetcd/clusters/room-1/m1', null);
  expect([lifecycle.status.kind, closed]).toEqual(['absent', ['etcdserver: server stopped']]);
});

/** Starts a member on a storage that refuses writes. @returns why its instance ended */
async function endsOfStart(variables: Record<string, string>) {
  vi.useFakeTimers();
  allowErrors(/over the daily limit/, /^ETCD_SNAPSHOT_COUNT must be/);
  const exec = (query: string) => {
    if (!query.startsWith('SELECT')) throw new Error('over the daily limit');
    return { raw: () => [], toArray: () => [], rowsRead: 0, rowsWritten: 0 };
  };
  const ends: string[] = [];
  const abort = (reason: string) => ends.push(reason);
  const ctx = { storage: { sql: { exec, databaseSize: 0 } }, getWebSockets: () => [], abort };
  const bindings = { ALLOW_NONE_AUTHENTICATION: 'yes', ...variables } as unknown as MemberBindings;
  const lifecycle = new MemberLifecycle(new ObjectPlatform(ctx as unknown as DurableObjectState));
  await lifecycle.open('edgetcd/default', bindings);
  expect([lifecycle.status.kind, ends]).toEqual(['failed', []]);
  vi.advanceTimersByTime(limits.storageRetryMs);
  return { ends, lifecycle };
}

it('makes way for a new instance, with its alarm, after the storage refused the start', async () => {
  const { ends, lifecycle } = await endsOfStart({});
  expect(ends).toEqual(['over the daily limit']);
  await expect(lifecycle.alarm()).rejects.toThrow('over the daily limit');
});

it('does not start again with settings that are wrong', async () => {
  const { ends } = await endsOfStart({ ETCD_SNAPSHOT_COUNT: 'many' });
  expect(ends).toEqual([]);
});
