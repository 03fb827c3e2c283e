import { describe, expect, it, vi } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { FakeNode } from '../../../../test/support/member/fake_node.ts';
import { put } from '../../../../test/support/state/single.ts';
import { requests } from '../../../../test/support/watch/client.ts';
import { Member } from '../../../../test/support/watch/member.ts';
import { type Caller, NOBODY } from '../../../shared/api/auth/caller.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { WatchResponse } from '../../../shared/api/gen/rpc_pb.ts';
import { must } from '../../../shared/lib/assert.ts';
import { textOf } from '../../../shared/lib/bytes.ts';
import { ResponseHeaders } from '../raft_node/response_headers.ts';
import { ProgressNotifier } from '../reads/watch_progress.ts';
import type { StreamSession } from '../requests/service.ts';
import type { RunningMember } from '../running_member.ts';
import { watchService } from './watch_service.ts';

const CONTEXT: CallContext = { token: 'token', timeoutMs: null, requireLeader: false };

/** A member with users whose permissions the test sets. */
class WatchedMember {
  readonly member = new Member();
  /** The prefix of the keys that each user may read. */
  readonly rights = new Map([['', '']]);
  caller: Caller | EtcdError = NOBODY;
  authRevision = 1;
  readonly environment = new FakeEnvironment();
  readonly node = new FakeNode(this.environment).node;
  readonly streams = new ProgressNotifier(
    this.environment,
    this.node,
    new ResponseHeaders(this.environment, this.node),
  );

  open(saved?: unknown) {
    const responses: WatchResponse[] = [];
    const sink = {
      send: (response: WatchResponse) => void responses.push(response),
      end: () => {},
      bufferedBytes: 0,
      drained: () => {},
      changed: () => {},
    };
    const { open, resume } = watchService(this.#running as unknown as RunningMember);
    const opened =
      saved === undefined
        ? open(sink as never, CONTEXT)
        : must(resume, 'a watch is resumable')(saved, sink as never, CONTEXT);
    const session = opened as unknown as StreamSession & {
      receive(request: ReturnType<typeof requests.create>): void;
    };
    const take = () => responses.splice(0).map(brief);
    return { session, sink, take };
  }

  put(key: string): void {
    this.member.write({ case: 'put', value: put(key) });
    this.member.apply();
  }

  get #running() {
    const { environment, member, streams } = this;
    const checkRead = ({ username }: Caller, key: Uint8Array) => {
      const prefix = this.rights.get(username);
      const may = prefix !== undefined && textOf(key).startsWith(prefix);
      if (!may) throw EtcdError.of('permissionDenied');
    };
    return {
      environment,
      watches: member.hub,
      watchStreams: streams,
      machine: {
        revision: member.revision(),
        auth: { revision: this.authRevision },
        authorizer: { checkRead },
      },
      caller: () => {
        if (this.caller instanceof EtcdError) throw this.caller;
        return this.caller;
      },
    };
  }
}

function brief({ watchId, created, canceled, cancelReason, events }: WatchResponse): string {
  const what = created ? ' created' : '';
  return `${watchId}${what}${canceled ? ` canceled ${cancelReason}` : ''} ${events.length}`.trim();
}

const denied = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied';

describe('a watch', () => {
  it('continues after the client half-closes its stream, until the stream ends', () => {
    const watched = new WatchedMember();
    const { session, take } = watched.open();
    session.receive(requests.create('a'));
    session.halfClosed();
    watched.put('a');
    expect(take()).toEqual(['0 created 0', '0 1']);
    expect(watched.streams.size).toBe(1);
    session.closed();
    watched.put('a');
    expect(take()).toEqual([]);
    expect([watched.streams.size, watched.member.hub.stats.watchers]).toEqual([0, 0]);
  });

  it('is rejected without permission to read its range', () => {
    const watched = new WatchedMember();
    watched.rights.set('ann', 'a');
    watched.caller = { username: 'ann', subject: '', authRevision: 1n, internal: false };
    const { session, take } = watched.open();
    session.receive(requests.create('b'));
    session.receive(requests.create('a'));
    expect(take()).toEqual([`-1 created canceled ${denied} 0`, '0 created 0']);
  });

  it('is rejected with an invalid token', () => {
    const watched = new WatchedMember();
    watched.caller = EtcdError.of('invalidAuthToken');
    const { session, take } = watched.open();
    session.receive(requests.create('a'));
    const reason = 'rpc error: code = Unauthenticated desc = etcdserver: invalid auth token';
    expect(take()).toEqual([`-1 created canceled ${reason} 0`]);
  });

  it('survives its token, but not the permissions of its user', () => {
    const watched = new WatchedMember();
    watched.rights.set('ann', 'a');
    watched.caller = { username: 'ann', subject: '', authRevision: 1n, internal: false };
    const { session, take } = watched.open();
    session.receive(requests.create('a'));
    watched.caller = EtcdError.of('invalidAuthToken');
    watched.streams.recheckPermissions();
    watched.put('a');
    expect(take()).toEqual(['0 created 0', '0 1']);
    // Another watch on the stream checks the token again.
    session.receive(requests.create('ab'));
    const ended = 'rpc error: code = Unauthenticated desc = etcdserver: invalid auth token';
    expect(take()).toEqual([`-1 created canceled ${ended} 0`]);
    watched.rights.delete('ann');
    watched.streams.recheckPermissions();
    watched.put('a');
    expect(take()).toEqual([`0 canceled ${denied} 0`]);
  });

  it('is canceled when it resumes if its user has lost the permission in the meantime', () => {
    const watched = new WatchedMember();
    watched.rights.set('ann', 'a');
    watched.caller = { username: 'ann', subject: '', authRevision: 1n, internal: false };
    const { session } = watched.open();
    session.receive(requests.create('a'));
    const saved = session.save?.();
    session.closed();
    watched.rights.delete('ann');
    watched.put('a');
    const resumed = watched.open(saved);
    watched.member.settle();
    expect(resumed.take()).toEqual([`0 canceled ${denied} 0`]);
  });

  it('saves its position when the cluster falls asleep, although it has sent nothing', () => {
    const watched = new WatchedMember();
    const { session, sink } = watched.open();
    session.receive(requests.create('quiet'));
    watched.put('busy');
    const changed = vi.spyOn(sink, 'changed');
    watched.streams.suspend();
    expect(changed).toHaveBeenCalled();
    expect(session.save?.()).toMatchObject({ stream: { watches: [expect.arrayContaining([3])] } });
  });

  it('resumes with its user and revision', () => {
    const watched = new WatchedMember();
    watched.rights.set('ann', 'a');
    watched.caller = { username: 'ann', subject: '', authRevision: 1n, internal: false };
    const { session, take } = watched.open();
    session.receive(requests.create('a'));
    watched.put('a');
    const saved: unknown = JSON.parse(JSON.stringify(session.save?.()));
    session.closed();
    expect(take()).toEqual(['0 created 0', '0 1']);
    watched.put('a');
    const resumed = watched.open(saved);
    watched.member.settle();
    resumed.session.receive(requests.create('ab'));
    resumed.session.receive(requests.create('b'));
    const refused = `-1 created canceled ${denied} 0`;
    expect(resumed.take()).toEqual(['0 1', '1 created 0', refused]);
  });
});
