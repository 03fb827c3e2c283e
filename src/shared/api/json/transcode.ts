import { type DescMessage, fromBinary, toBinary } from '@bufbuild/protobuf';
import { Code, EtcdError } from '../errors/error.ts';
import { decodeJson, encodeJson } from './json.ts';

/**
 * Converts a request from protobuf encoding to the gateway's JSON. @throws EtcdError if malformed
 */
export function jsonOfBinary(schema: DescMessage, bytes: Uint8Array): string {
  try {
    return encodeJson(schema, fromBinary(schema, bytes));
  } catch {
    throw new EtcdError(Code.internal, 'grpc: error unmarshalling request');
  }
}

/** Converts a response from the gateway's JSON to protobuf encoding. */
export function binaryOfJson(schema: DescMessage, text: string): Uint8Array {
  return toBinary(schema, decodeJson(schema, text));
}
