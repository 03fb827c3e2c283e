import { describe, expect, test } from 'vitest';
import { Counter } from './gen/counter_pb.ts';
import { Election } from './gen/election_pb.ts';
import { History } from './gen/history_pb.ts';
import { Lock } from './gen/lock_pb.ts';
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
import { METHODS, methodOf } from './methods.ts';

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
      input: LeaseRevokeRequestSchema,
      output: LeaseRevokeResponseSchema,
      kind: 'unary',
    };
    expect(methodOf('/v3/lease/revoke')).toEqual({ path: '/v3/lease/revoke', ...method });
    expect(methodOf('/v3/kv/lease/revoke')).toEqual({ path: '/v3/kv/lease/revoke', ...method });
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
