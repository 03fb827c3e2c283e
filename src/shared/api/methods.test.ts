import { describe, expect, test } from 'vitest';
import { Counter } from './gen/counter_pb.ts';
import { Election } from './gen/election_pb.ts';
import { History } from './gen/history_pb.ts';
import { Lock } from './gen/lock_pb.ts';
import { KEYED_PATHS, METHOD_MESSAGES, READ_PATHS, WAITING_PATHS } from './gen/messages.ts';
import { Presence } from './gen/presence_pb.ts';
import { ReadLeases } from './gen/read_lease_pb.ts';
import {
  Auth,
  Cluster,
  KV,
  Lease,
  LeaseRevokeRequestSchema,
  LeaseRevokeResponseSchema,
  Maintenance,
  Watch,
} from './gen/rpc_pb.ts';
import { METHODS, type Method, methodOf, RPCS } from './methods.ts';

describe('methodOf', () => {
  test('has a path for every method of every service', () => {
    const services = [
      KV,
      Watch,
      Lease,
      Cluster,
      Maintenance,
      Auth,
      Lock,
      Election,
      History,
      Presence,
      Counter,
      ReadLeases,
    ];
    const declared = services.flatMap((service) =>
      service.methods.map((method) => `${service.typeName}/${method.name}`),
    );
    const served = new Set(METHODS.map((method) => `${method.service}/${method.name}`));
    expect([...served].sort()).toEqual([...declared].sort());
  });

  test('resolves an alias to the same method', () => {
    const method = {
      service: 'etcdserverpb.Lease',
      name: 'LeaseRevoke',
      input: { typeName: LeaseRevokeRequestSchema.typeName },
      output: { typeName: LeaseRevokeResponseSchema.typeName },
      kind: 'unary',
    };
    expect(methodOf('/v3/lease/revoke')).toMatchObject({ path: '/v3/lease/revoke', ...method });
    expect(methodOf('/v3/kv/lease/revoke')).toEqual({
      ...methodOf('/v3/lease/revoke'),
      path: '/v3/kv/lease/revoke',
    });
  });

  test('has no alias for grant and keepalive, and does not ignore a trailing slash', () => {
    expect(methodOf('/v3/kv/lease/grant')).toBeUndefined();
    expect(methodOf('/v3/kv/lease/keepalive')).toBeUndefined();
    expect(methodOf('/v3/kv/range/')).toBeUndefined();
    expect(methodOf('/v3beta/kv/range')).toBeUndefined();
  });

  test('has six streaming methods', () => {
    const streams = METHODS.filter((method) => method.kind !== 'unary');
    expect(streams.map(({ path, kind }) => [path, kind])).toEqual([
      ['/v3/watch', 'bidi_streaming'],
      ['/v3/lease/keepalive', 'bidi_streaming'],
      ['/v3/maintenance/snapshot', 'server_streaming'],
      ['/v3/election/observe', 'server_streaming'],
      ['/v3/lease/hold', 'server_streaming'],
      ['/v3/kv/rangestream', 'server_streaming'],
    ]);
  });
});

describe('the table of methods', () => {
  const pathsOf = (has: (method: Method) => unknown) => RPCS.filter(has).map(({ path }) => path);

  test('allows only AuthStatus and Authenticate without a token', () => {
    const open = pathsOf(({ rule }) => rule === 'anyone');
    expect(open).toEqual(['/v3/auth/status', '/v3/auth/authenticate']);
  });

  test('lets no learner serve a write', () => {
    expect(pathsOf(({ learner, effect }) => learner && effect === 'write')).toEqual([]);
  });

  test('batches only calls that can be repeated if the batch is lost', () => {
    const isSafe = ({ kind, effect, keyedAs }: Method) =>
      kind === 'unary' && (effect === 'read' || keyedAs);
    // A second renewal does no harm, and the gateway batches only a stream of one request.
    const others = pathsOf((method) => method.batch && !isSafe(method));
    expect(others).toEqual(['/v3/lease/keepalive']);
  });

  test('agrees with the generated copy of the client', () => {
    expect(Object.keys(METHOD_MESSAGES)).toEqual(pathsOf(() => true));
    expect(READ_PATHS).toEqual(pathsOf(({ effect }) => effect === 'read'));
    expect(KEYED_PATHS).toEqual(pathsOf(({ keyedAs }) => keyedAs));
    expect(WAITING_PATHS).toEqual(pathsOf(({ waits }) => waits));
  });
});
