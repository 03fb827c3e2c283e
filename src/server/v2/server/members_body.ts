import { EtcdError } from '../../../shared/api/errors/error.ts';
import { Cluster } from '../../../shared/api/gen/rpc_pb.ts';
import { decodeJson } from '../../../shared/api/json/json.ts';

/** A JSON object from a client, with unchecked fields. */
export type JsonObject = Readonly<Record<string, unknown>>;

/** Returns null if the text is not a JSON object. */
export function objectOf(text: string): JsonObject | null {
  try {
    const value: unknown = JSON.parse(text);
    const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
    return isObject ? { ...value } : null;
  } catch {
    return null;
  }
}

/** A field that must be a list of strings. Empty if it is missing, null for any other value. */
export function stringsOf(value: unknown): readonly string[] | null {
  if (value === undefined || value === null) return [];
  const isList = Array.isArray(value) && value.every((item) => typeof item === 'string');
  return isList ? value : null;
}

/** The Go type into which etcd decodes the URLs of a member, as it appears in errors. */
const URLS_TYPE = 'struct { PeerURLs []string "json:\\"peerURLs\\"" }';

/** The error that Go reports for a body that does not hold the URLs of a member. */
export function complaintAbout(text: string): string {
  if (text.trim() === '') return 'unexpected end of JSON input';
  const complaint = syntaxError(text);
  if (complaint !== null) return complaint;
  const value: unknown = JSON.parse(text);
  if (kindOf(value) !== 'object') {
    return `json: cannot unmarshal ${kindOf(value)} into Go value of type ${URLS_TYPE}`;
  }
  const urls: unknown = (value as JsonObject)['peerURLs'];
  if (!Array.isArray(urls)) return cannotBe(urls, '[]string');
  return cannotBe(
    urls.find((url) => typeof url !== 'string'),
    'string',
  );
}

function cannotBe(value: unknown, type: string): string {
  return `json: cannot unmarshal ${kindOf(value)} into Go struct field .peerURLs of type ${type}`;
}

/** Returns null if the text is valid JSON of any type. */
function syntaxError(text: string): string | null {
  try {
    JSON.parse(text);
    return null;
  } catch {
    try {
      decodeJson(Cluster.method.memberAdd.input, text);
    } catch (error) {
      if (error instanceof EtcdError) return error.message;
      throw error;
    }
    return 'invalid character after top-level value';
  }
}

function kindOf(value: unknown): string {
  if (Array.isArray(value)) return 'array';
  return typeof value === 'boolean' ? 'bool' : typeof value;
}
