import { create, type DescMessage } from '@bufbuild/protobuf';
import { describe, expect, test } from 'vitest';
import { utf8 } from '../../lib/bytes.ts';
import { UnclearRequest } from '../errors/error.ts';
import { CampaignRequestSchema } from '../gen/election_pb.ts';
import { LockRequestSchema } from '../gen/lock_pb.ts';
import {
  AuthRoleGrantPermissionRequestSchema,
  CompareSchema,
  DeleteRangeRequestSchema,
  PutRequestSchema,
  RangeRequestSchema,
  RequestOpSchema,
  TxnRequestSchema,
  WatchRequestSchema,
} from '../gen/rpc_pb.ts';
import { decodeJson } from './json.ts';

/** Contradictory bodies, and bodies with text fields. */

const zero = Uint8Array.of(0);

function complaint(schema: DescMessage, body: string): string {
  try {
    decodeJson(schema, body);
  } catch (error) {
    expect(error).toBeInstanceOf(UnclearRequest);
    return (error as Error).message;
  }
  return 'none';
}

describe('conflicting fields of a oneof', () => {
  test.each<[DescMessage, string, string, string]>([
    [CompareSchema, '{"version":"1","value":"eA=="}', 'version', 'value'],
    [CompareSchema, '{"value":"","createRevision":0}', 'create_revision', 'value'],
    [CompareSchema, '{"lease":"1","value_utf8":"x"}', 'value', 'lease'],
    [
      RequestOpSchema,
      '{"request_put":{},"requestDeleteRange":{}}',
      'request_put',
      'request_delete_range',
    ],
    [RequestOpSchema, '{"request_txn":{},"request_range":{}}', 'request_range', 'request_txn'],
    [
      WatchRequestSchema,
      '{"create_request":{},"cancel_request":{}}',
      'create_request',
      'cancel_request',
    ],
  ])('%s %s', (schema, body, one, other) => {
    expect(complaint(schema, body)).toContain(`"${one}" and "${other}" are both given`);
  });

  test('are detected at any depth', () => {
    const op = '{"request_txn":{"failure":[{"request_put":{},"request_range":{}}]}}';
    expect(complaint(TxnRequestSchema, `{"success":[${op}]}`)).toContain('both given');
  });

  test('do not include null or the same field given twice', () => {
    const version = create(CompareSchema, { targetUnion: { case: 'version', value: 3n } });
    for (const body of [
      '{"version":"3","value":null}',
      '{"lease":null,"version":3,"mod_revision":null}',
      '{"version":"2","version":"3"}',
    ]) {
      expect(decodeJson(CompareSchema, body)).toEqual(version);
    }
    const operation = decodeJson(RequestOpSchema, '{"request_put":{},"request_range":null}');
    expect(operation.request.case).toBe('requestPut');
  });
});

describe('text fields (*_utf8)', () => {
  test('set the bytes field, in every message that has one', () => {
    const put = decodeJson(
      PutRequestSchema,
      '{"key_utf8":"k\\u00fc\\n","value_utf8":"\ufeffz\u00e4"}',
    );
    expect(put).toEqual(create(PutRequestSchema, { key: utf8('kü\n'), value: utf8('\ufeffzä') }));
    expect(decodeJson(RangeRequestSchema, '{"keyUtf8":"a","rangeEndUtf8":"b","limit":1}')).toEqual(
      create(RangeRequestSchema, { key: utf8('a'), rangeEnd: utf8('b'), limit: 1n }),
    );
    expect(decodeJson(CompareSchema, '{"key_utf8":"a","target":"VALUE","value_utf8":"x"}')).toEqual(
      create(CompareSchema, {
        key: utf8('a'),
        target: 3,
        targetUnion: { case: 'value', value: utf8('x') },
      }),
    );
    expect(decodeJson(LockRequestSchema, '{"name_utf8":"job"}').name).toEqual(utf8('job'));
    const campaign = decodeJson(CampaignRequestSchema, '{"name_utf8":"office","value_utf8":"m1"}');
    expect(campaign).toEqual(
      create(CampaignRequestSchema, { name: utf8('office'), value: utf8('m1') }),
    );
  });

  test('conflict with their base64 field, and the error names both', () => {
    const body = '{"key":"YQ==","key_utf8":"a"}';
    expect(complaint(PutRequestSchema, body)).toContain('"key" and "key_utf8" are both given');
    expect(complaint(PutRequestSchema, '{"value_utf8":"","value":""}')).toContain('"value_utf8"');
    expect(complaint(CompareSchema, '{"value_utf8":"a","value":"YQ=="}')).toContain('"value_utf8"');
    expect(decodeJson(PutRequestSchema, '{"key":null,"key_utf8":"a"}').key).toEqual(utf8('a'));
  });

  test('only accept valid UTF-8 text', () => {
    const value = (json: string) => () => decodeJson(PutRequestSchema, `{"value_utf8":${json}}`);
    expect(value('5')).toThrow('json: cannot unmarshal number into Go value of type string');
    const instead = '"value_utf8" is not UTF-8: send the bytes as base64 in "value"';
    // Text that was converted from another encoding, and half a surrogate pair.
    expect(value('"caf\ufffd"')).toThrow(instead);
    expect(value('"\\ud83d"')).toThrow(instead);
    expect(value('"\\ufffd"')().value).toEqual(utf8('\ufffd'));
  });
});

describe('prefix', () => {
  test.each<[DescMessage, string, string | Uint8Array, string | Uint8Array]>([
    [RangeRequestSchema, '{"key_utf8":"app/","prefix":true}', 'app/', 'app0'],
    [DeleteRangeRequestSchema, '{"key":"YQ==","prefix":true}', 'a', 'b'],
    [CompareSchema, '{"key_utf8":"a","prefix":true,"version":"0"}', 'a', 'b'],
    [RangeRequestSchema, '{"key_utf8":"","prefix":true}', zero, zero],
    [RangeRequestSchema, '{"key":"Yf8=","prefix":true}', Uint8Array.of(0x61, 0xff), 'b'],
    [RangeRequestSchema, '{"key":"/w==","prefix":true}', Uint8Array.of(0xff), zero],
    [RangeRequestSchema, '{"key_utf8":"a","prefix":false,"range_end_utf8":"z"}', 'a', 'z'],
  ])('%s %s', (schema, body, key, end) => {
    const bytes = (text: string | Uint8Array) => (typeof text === 'string' ? utf8(text) : text);
    expect(decodeJson(schema, body)).toMatchObject({ key: bytes(key), rangeEnd: bytes(end) });
  });

  test('works in watches and permissions', () => {
    const watch = decodeJson(
      WatchRequestSchema,
      '{"create_request":{"key_utf8":"a","prefix":true}}',
    );
    expect(watch.requestUnion.value).toMatchObject({ key: utf8('a'), rangeEnd: utf8('b') });
    const body = '{"name":"r","perm":{"permType":"READ","key_utf8":"a","prefix":true}}';
    const { perm } = decodeJson(AuthRoleGrantPermissionRequestSchema, body);
    expect(perm).toMatchObject({ key: utf8('a'), rangeEnd: utf8('b') });
  });

  test('requires a key and excludes range_end', () => {
    // A misspelt key must not delete all keys.
    const misspelt = '{"key_utf":"a","prefix":true}';
    expect(complaint(DeleteRangeRequestSchema, misspelt)).toContain(
      '"prefix" is given without a key',
    );
    const both = '{"key_utf8":"a","range_end":"Yg==","prefix":true}';
    expect(complaint(RangeRequestSchema, both)).toContain('"range_end" and "prefix"');
    expect(() => decodeJson(RangeRequestSchema, '{"key_utf8":"a","prefix":"yes"}')).toThrow('bool');
  });
});
