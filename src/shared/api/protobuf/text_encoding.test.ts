import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { expect, test } from 'vitest';
import { AuthUserAddRequestSchema } from '../gen/rpc_pb.ts';
import { decodeJson, encodeJson } from '../json/json.ts';

test('a byte-order mark stays part of a string, in protobuf and in JSON', () => {
  const request = create(AuthUserAddRequestSchema, { name: '\ufeffann', password: '\ufeff\ufeff' });
  const bytes = toBinary(AuthUserAddRequestSchema, request);
  expect(fromBinary(AuthUserAddRequestSchema, bytes)).toEqual(request);
  const json = encodeJson(AuthUserAddRequestSchema, request);
  expect(decodeJson(AuthUserAddRequestSchema, json)).toEqual(request);
});
