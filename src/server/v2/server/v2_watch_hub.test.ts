import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it } from 'vitest';
import { Single } from '../../../../test/support/state/single.ts';
import { V2ChangeSchema, V2Method } from '../../../shared/api/gen/command_pb.ts';
import { V2Error } from '../../../shared/api/v2/v2_error.ts';
import { V2Hub, type V2WatchSpec } from './v2_watch_hub.ts';

let member: Single;
let hub: V2Hub;
let soon: (() => void)[];

beforeEach(() => {
  member = new Single();
  soon = [];
  hub = new V2Hub({ source: () => member.machine.v2, soon: (callback) => soon.push(callback) });
});

const settle = () => {
  for (const callback of soon.splice(0)) callback();
};

function change(path: string, fields: MessageInitShape<typeof V2ChangeSchema> = {}): void {
  const value = create(V2ChangeSchema, { path: `/1${path}`, value: 'x', ...fields });
  const { error, v2Changes } = member.apply({ case: 'v2Change', value });
  expect(error).toBeNull();
  hub.applied(v2Changes ?? []);
}

const remove = (path: string) =>
  change(path, { method: V2Method.DELETE, recursive: true, value: '' });

/** Watches a path and records the keys of events, and `lost`. */
function watch(path: string, spec: Partial<V2WatchSpec> = {}) {
  const record: string[] = [];
  const defaults = { recursive: false, stream: false, fromIndex: 0 };
  const cancel = hub.watch(
    { path: `/1${path}`, ...defaults, ...spec },
    {
      event: ({ action, node }) => record.push(`${action} ${node.key.slice(2)}`),
      lost: () => record.push('lost'),
    },
  );
  return { record, cancel };
}

describe('a wait for a node', () => {
  it('returns the first change of that node only', () => {
    const { record } = watch('/a');
    change('/b');
    change('/a/b');
    settle();
    expect(record).toEqual([]);
    remove('/a');
    change('/a');
    change('/a');
    settle();
    expect(record).toEqual(['delete /a']);
    expect(hub.count).toBe(0);
  });

  it('with stream returns every change once, until it is cancelled', () => {
    const { record, cancel } = watch('/a', { stream: true });
    change('/a');
    change('/a');
    remove('/a');
    settle();
    expect(record).toEqual(['set /a', 'set /a', 'delete /a']);
    cancel();
    change('/a');
    settle();
    expect(record).toHaveLength(3);
  });

  it('returns the deletion of a parent directory if the node existed', () => {
    change('/d/a');
    const there = watch('/d/a');
    const missing = watch('/d/b');
    remove('/d');
    settle();
    expect(there.record).toEqual(['delete /d']);
    expect(missing.record).toEqual([]);
  });

  it('ignores a refresh', () => {
    change('/a');
    const { record } = watch('/a');
    change('/a', { value: '', refresh: true, expirationMs: 1n });
    settle();
    expect(record).toEqual([]);
  });
});

describe('a recursive wait', () => {
  it('returns all changes below it, except for hidden nodes', () => {
    const { record } = watch('', { recursive: true, stream: true });
    const hidden = watch('/_h', { recursive: true, stream: true });
    change('/a/b/c');
    change('/_h/a');
    change('/a/_h');
    settle();
    expect(record).toEqual(['set /a/b/c']);
    expect(hidden.record).toEqual(['set /_h/a']);
  });
});

describe('a wait with a past index', () => {
  it('returns the first event since then, or all of them with stream', () => {
    change('/a');
    change('/b');
    change('/a');
    expect(watch('/a', { fromIndex: 4 }).record).toEqual(['set /a']);
    const { record } = watch('', { fromIndex: 5, recursive: true, stream: true });
    expect(record).toEqual(['set /b', 'set /a']);
    change('/c');
    settle();
    expect(record).toEqual(['set /b', 'set /a', 'set /c']);
  });

  it('can also have a future index', () => {
    const { record } = watch('/a', { fromIndex: 5 });
    change('/a');
    settle();
    expect(record).toEqual([]);
    change('/a');
    settle();
    expect(record).toEqual(['set /a']);
  });

  it('is rejected if the index was cleared, with the available range', () => {
    for (let i = 0; i < 1_000; i++) change('/a');
    change('/a');
    const { index } = member.machine.v2;
    const cause = `the requested history has been cleared [${index - 999}/4]`;
    expect(() => watch('/a', { fromIndex: 4 })).toThrow(V2Error);
    expect(() => watch('/a', { fromIndex: index - 999 })).not.toThrow();
    try {
      watch('/a', { fromIndex: 4 });
    } catch (error) {
      expect(error).toMatchObject({ errorCode: 401, reason: cause, index });
    }
  });

  it('returns an event only once if it is applied but not yet delivered', () => {
    const first = watch('/x');
    change('/a');
    const { record } = watch('/a', { fromIndex: 4, stream: true });
    settle();
    expect(record).toEqual(['set /a']);
    expect(first.record).toEqual([]);
  });
});

describe('an installed snapshot', () => {
  it('provides missed events from its history, or ends waits that need older ones', () => {
    const near = watch('/a', { stream: true });
    change('/a');
    settle();
    // The leader went on while the member was disconnected, then sent it a snapshot.
    member.apply({ case: 'v2Change', value: create(V2ChangeSchema, { path: '/1/a' }) });
    hub.restored();
    expect(near.record).toEqual(['set /a', 'set /a']);
    for (let i = 0; i < 1_001; i++) {
      member.apply({ case: 'v2Change', value: create(V2ChangeSchema, { path: '/1/b' }) });
    }
    hub.restored();
    expect(near.record.at(-1)).toBe('lost');
    expect(hub.count).toBe(0);
  });
});
