import { randomBytes } from 'node:crypto';
import {
  type DescMessage,
  fromJson,
  type JsonValue,
  type Message,
  type MessageShape,
  toJson,
} from '@bufbuild/protobuf';

/**
 * The JSON of the protobuf library. Before Node 25 its base64 takes more CPU time than the cluster
 * needs for its work, so it gets a short token in place of each large value.
 */

const LARGE = 1_000;

export function messageToJson(schema: DescMessage, message: Message): JsonValue {
  const values = new Map<unknown, string>();
  const small = mapLeaves(message, (leaf) => {
    if (!(leaf instanceof Uint8Array) || leaf.length < LARGE) return leaf;
    const token = randomBytes(16);
    values.set(base64Of(token), base64Of(leaf));
    return token;
  });
  const json = toJson(schema, small, { useProtoFieldName: true });
  return mapLeaves(json, (leaf) => values.get(leaf) ?? leaf);
}

export function messageFromJson<Schema extends DescMessage>(
  schema: Schema,
  json: JsonValue,
): MessageShape<Schema> {
  const values = new Map<string, Uint8Array>();
  const small = mapLeaves(json, (leaf, name) => {
    if (name !== 'value' || typeof leaf !== 'string' || leaf.length < LARGE) return leaf;
    const token = base64Of(randomBytes(16));
    values.set(token, new Uint8Array(Buffer.from(leaf, 'base64')));
    return token;
  });
  const message = fromJson(schema, small, { ignoreUnknownFields: true });
  if (values.size === 0) return message;
  return mapLeaves(message, (leaf) =>
    leaf instanceof Uint8Array ? (values.get(base64Of(leaf)) ?? leaf) : leaf,
  );
}

function mapLeaves<T>(tree: T, map: (leaf: unknown, name: string) => unknown, name = ''): T {
  if (Array.isArray(tree)) return tree.map((item) => mapLeaves(item, map, name)) as T;
  if (typeof tree !== 'object' || tree === null || tree instanceof Uint8Array) {
    return map(tree, name) as T;
  }
  const fields = Object.entries(tree).map(([key, value]) => [key, mapLeaves(value, map, key)]);
  return Object.fromEntries(fields);
}

function base64Of({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString('base64');
}
