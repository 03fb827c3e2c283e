import { jsonString } from '../json/text.ts';

export const V2_ACTIONS = [
  'get',
  'create',
  'set',
  'update',
  'delete',
  'compareAndSwap',
  'compareAndDelete',
  'expire',
] as const;
export type V2Action = (typeof V2_ACTIONS)[number];

/** A file or a directory, as responses show it. */
export interface V2Node {
  /** Empty for the root of the keys. */
  readonly key: string;
  /** Null for a directory or a deleted file. */
  readonly value: string | null;
  readonly dir: boolean;
  /** Milliseconds since 1970; 0 if it never expires. */
  readonly expirationMs: number;
  /** The remaining whole seconds, rounded up. */
  readonly ttlSeconds: number;
  readonly nodes: readonly V2Node[];
  readonly modifiedIndex: number;
  readonly createdIndex: number;
}

/** An operation on a node, with the node before and after it. */
export interface V2Event {
  readonly action: V2Action;
  readonly node: V2Node;
  readonly prevNode: V2Node | null;
}

/** Whether the event created a node, for which the response is HTTP 201. */
export function isCreation({ action, prevNode }: V2Event): boolean {
  return action === 'create' || (action === 'set' && prevNode === null);
}

/** The remaining seconds as etcd counts them; 0 if the node never expires. */
export function ttlSecondsAt(expirationMs: number, nowMs: number): number {
  return expirationMs === 0 ? 0 : Math.ceil((expirationMs - nowMs) / 1000);
}

/** Encodes the event as one line of JSON, with the fields in etcd's order. */
export function encodeV2Event({ action, node, prevNode }: V2Event): string {
  const before = prevNode === null ? '' : `,"prevNode":${encodeNode(prevNode)}`;
  return `{"action":"${action}","node":${encodeNode(node)}${before}}\n`;
}

/** Encodes only what noValueOnSuccess leaves of the event. */
export function encodeBareV2Event({ action }: V2Event): string {
  return `{"action":"${action}"}\n`;
}

function encodeNode(node: V2Node): string {
  const fields: string[] = [];
  if (node.key !== '') fields.push(`"key":${jsonString(node.key)}`);
  if (node.value !== null) fields.push(`"value":${jsonString(node.value)}`);
  if (node.dir) fields.push('"dir":true');
  if (node.expirationMs !== 0) fields.push(`"expiration":"${rfc3339(node.expirationMs)}"`);
  if (node.ttlSeconds !== 0) fields.push(`"ttl":${node.ttlSeconds}`);
  if (node.nodes.length > 0) fields.push(`"nodes":[${node.nodes.map(encodeNode).join(',')}]`);
  if (node.modifiedIndex !== 0) fields.push(`"modifiedIndex":${node.modifiedIndex}`);
  if (node.createdIndex !== 0) fields.push(`"createdIndex":${node.createdIndex}`);
  return `{${fields.join(',')}}`;
}

/** Formats a time like Go's RFC3339Nano, without trailing zeros in the fraction. */
export function rfc3339(ms: number): string {
  return new Date(ms).toISOString().replace(/\.?0*Z$/, 'Z');
}
