import { create, toJson } from '@bufbuild/protobuf';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { anyMessage } from '../../../../test/support/api/arbitrary.ts';
import { utf8 } from '../../lib/bytes.ts';
import type { Permission_Type } from '../gen/auth_pb.ts';
import { CampaignResponseSchema, ResignRequestSchema } from '../gen/election_pb.ts';
import {
  AuthRoleGetResponseSchema,
  HashKVResponseSchema,
  LeaseTimeToLiveResponseSchema,
  MemberListResponseSchema,
  PutResponseSchema,
  RangeResponseSchema,
  StatusResponseSchema,
  TxnResponseSchema,
  WatchResponseSchema,
} from '../gen/rpc_pb.ts';
import { METHODS } from '../methods.ts';
import { descriptorOf } from '../protobuf/descriptors.ts';
import { decodeJson, encodeJson } from './json.ts';

const a = utf8('a');
/** proto3 enums are open: a newer server may send values that the types do not contain. */
const UNKNOWN_TYPE: number = 9;

describe('encodeJson', () => {
  test('uses the names, field order and formats of etcd', () => {
    const json = encodeJson(
      RangeResponseSchema,
      create(RangeResponseSchema, {
        header: { clusterId: 2n ** 64n - 1n, memberId: 1n, revision: 7n, raftTerm: 2n },
        kvs: [{ key: a, createRevision: 3n, modRevision: 7n, version: 2n, value: a, lease: -1n }],
        more: true,
        count: 2n,
      }),
    );
    expect(json).toBe(
      '{"header":{"cluster_id":"18446744073709551615","member_id":"1","revision":"7","raft_term":"2"},' +
        '"kvs":[{"key":"YQ==","create_revision":"3","mod_revision":"7","version":"2","value":"YQ==","lease":"-1"}],' +
        '"more":true,"count":"2"}',
    );
  });

  test('omits zero values but keeps empty messages', () => {
    expect(encodeJson(PutResponseSchema, create(PutResponseSchema))).toBe('{}');
    expect(encodeJson(PutResponseSchema, create(PutResponseSchema, { header: {} }))).toBe(
      '{"header":{}}',
    );
    const status = create(StatusResponseSchema, { downgradeInfo: {}, dbSize: 5n });
    expect(encodeJson(StatusResponseSchema, status)).toBe('{"dbSize":"5","downgradeInfo":{}}');
    const role = create(AuthRoleGetResponseSchema, { perm: [{}, { permType: 2, key: a }] });
    expect(encodeJson(AuthRoleGetResponseSchema, role)).toBe(
      '{"perm":[{},{"permType":"READWRITE","key":"YQ=="}]}',
    );
  });

  test('encodes 64-bit integers as strings and others as numbers', () => {
    const hash = create(HashKVResponseSchema, { hash: 4294967295, compactRevision: -1n });
    expect(encodeJson(HashKVResponseSchema, hash)).toBe(
      '{"hash":4294967295,"compact_revision":"-1"}',
    );
  });

  test('encodes deletion events, lists of bytes and irregular names', () => {
    const watch = create(WatchResponseSchema, { events: [{ type: 1, kv: { key: a } }, {}] });
    expect(encodeJson(WatchResponseSchema, watch)).toBe(
      '{"events":[{"type":"DELETE","kv":{"key":"YQ=="}},{}]}',
    );
    const lease = create(LeaseTimeToLiveResponseSchema, { ID: 5n, TTL: -1n, keys: [a, a] });
    expect(encodeJson(LeaseTimeToLiveResponseSchema, lease)).toBe(
      '{"ID":"5","TTL":"-1","keys":["YQ==","YQ=="]}',
    );
  });

  test('includes the selected field of a oneof even if it is empty', () => {
    const txn = create(TxnResponseSchema, {
      responses: [{ response: { case: 'responseDeleteRange', value: {} } }, {}],
    });
    expect(encodeJson(TxnResponseSchema, txn)).toBe(
      '{"responses":[{"response_delete_range":{}},{}]}',
    );
  });

  test('escapes strings like Go and keeps unknown enum values as numbers', () => {
    const members = create(MemberListResponseSchema, { members: [{ name: '<&">\u2028\n' }] });
    expect(encodeJson(MemberListResponseSchema, members)).toBe(
      '{"members":[{"name":"\\u003c\\u0026\\"\\u003e\\u2028\\n"}]}',
    );
    const role = create(AuthRoleGetResponseSchema, {
      perm: [{ permType: UNKNOWN_TYPE as Permission_Type }],
    });
    expect(encodeJson(AuthRoleGetResponseSchema, role)).toBe('{"perm":[{"permType":9}]}');
  });
});

const schemas = new Map(
  METHODS.flatMap(({ input, output }) => [input, output]).map((schema) => [
    schema.typeName,
    descriptorOf(schema),
  ]),
);

describe.each([...schemas])('%s', (_typeName, schema) => {
  test('matches the protobuf library and round-trips', () => {
    fc.assert(
      fc.property(anyMessage(schema), (message) => {
        const json = encodeJson(schema, message);
        expect(JSON.parse(json)).toEqual(toJson(schema, message, { useProtoFieldName: true }));
        expect(decodeJson(schema, json)).toEqual(message);
      }),
      { numRuns: 20 },
    );
  });
});

describe('encodeJson with utf8', () => {
  test('adds a text field for bytes that are valid UTF-8', () => {
    const kv = { key: utf8('a&\n'), value: Uint8Array.of(0xff) };
    const response = create(RangeResponseSchema, { kvs: [kv, { key: utf8('\ufeffb') }] });
    expect(encodeJson(RangeResponseSchema, response, true)).toBe(
      '{"kvs":[{"key":"YSYK","key_utf8":"a&\\n","value":"/w=="},' +
        '{"key":"77u/Yg==","key_utf8":"\ufeffb"}]}',
    );
    const lease = create(LeaseTimeToLiveResponseSchema, { keys: [a, Uint8Array.of(0xff)] });
    expect(encodeJson(LeaseTimeToLiveResponseSchema, lease, true)).toBe(
      '{"keys":["YQ==","/w=="],"keys_utf8":["a",null]}',
    );
  });

  test('returns a leader key that the client can send back unchanged', () => {
    const answer = create(CampaignResponseSchema, { leader: { name: a, key: a, rev: 1n } });
    const { leader } = JSON.parse(encodeJson(CampaignResponseSchema, answer, true)) as {
      leader: unknown;
    };
    const resign = decodeJson(ResignRequestSchema, JSON.stringify({ leader }));
    expect(resign.leader).toEqual(answer.leader);
  });
});
