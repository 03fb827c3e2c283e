import { describe, expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { put, Single } from '../../../../test/support/state/single.ts';
import type { StateMachine } from '../../state/state_machine.ts';
import type { Node } from '../raft_node/node.ts';
import { ResponseHeaders } from '../raft_node/response_headers.ts';
import { Watching } from './watching.ts';

/** A member of which only the state is real. */
function world() {
  const single = new Single();
  const auth = { revision: 1, enabled: false };
  const failures: unknown[] = [];
  const machine = new Proxy(single.machine, {
    get: (target, name) => (name === 'auth' ? auth : Reflect.get(target, name, target)),
  }) as StateMachine;
  const node = {
    machine,
    soft: { term: 1 },
    guard: (work: () => void) => {
      try {
        work();
      } catch (error) {
        failures.push(error);
      }
    },
  } as unknown as Node;
  const environment = new FakeEnvironment();
  environment.soon = environment.defer;
  const watching = new Watching(environment, node, new ResponseHeaders(environment, node));
  const write = () => watching.applied(single.apply({ case: 'put', value: put('a', '1') }));
  const run = () => environment.advance(0);
  return { watching, auth, failures, write, run };
}

const key = Uint8Array.of(97);

describe('the watches of a member', () => {
  it('receive events after their permissions are checked', () => {
    const { watching, auth, write, run } = world();
    const said: string[] = [];
    watching.streams.add({
      wantsProgress: false,
      notifyProgress: () => {},
      recheck: () => said.push('recheck'),
      saveAgain: () => {},
    });
    const listener = { events: () => void said.push('events'), compacted: () => {} };
    watching.hub.watch({ key }, listener);
    for (const change of [{}, { revision: 2 }, { enabled: true }]) {
      Object.assign(auth, change);
      write();
      run();
    }
    expect(said).toEqual(['events', 'recheck', 'events', 'recheck', 'events']);
  });

  it('stop the member on an internal error', () => {
    const { watching, failures, write, run } = world();
    const broken = new Error('broken');
    const listener = {
      events: () => {
        throw broken;
      },
      compacted: () => {},
    };
    watching.hub.watch({ key }, listener);
    write();
    run();
    expect(failures).toEqual([broken]);
  });
});
