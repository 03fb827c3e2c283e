import { limits as most } from '../../config.ts';
import { utf8 } from '../../lib/bytes.ts';
import { Code, EtcdError } from '../errors/error.ts';
import { JsonField } from '../json/field.ts';
import { wholeNumberOf } from '../json/integer.ts';
import { JURISDICTIONS, type Jurisdiction } from '../placement/jurisdiction.ts';
import { isLocation, LOCATIONS } from '../placement/location.ts';
import { type AuthPlan, planAuth, readRoles, readUsers, type UserOptions } from './auth_options.ts';
import type {
  ClusterDefinition,
  ClusterLimits,
  FoundingMember,
  InitialRole,
} from './definition.ts';

/**
 * The options of a new cluster, from the body of `PUT /clusters/<name>` or from
 * EDGETCD_CLUSTER_TEMPLATE. A field that was not given is absent.
 */
export interface ClusterOptions {
  readonly members?: readonly FoundingMember[];
  readonly jurisdiction?: Jurisdiction | null;
  readonly limits?: LimitChanges;
  readonly roles?: readonly InitialRole[];
  readonly users?: readonly UserOptions[];
}

/** New values of limits. Null removes a limit, and those that are absent stay. */
export type LimitChanges = { readonly [L in keyof ClusterLimits]?: number | null };

export const NO_LIMITS: Required<LimitChanges> = {
  bytes: null,
  requestsPerSecond: null,
  watchers: null,
};

/** Everything that options determine about a new cluster. */
export interface ClusterPlan {
  readonly members: readonly FoundingMember[];
  readonly jurisdiction: Jurisdiction | null;
  readonly limits: ClusterLimits;
  /** Null: authentication is disabled at first. */
  readonly auth: AuthPlan | null;
}

const OPTIONS = ['members', 'locations', 'jurisdiction', 'limits', 'roles', 'users'];
const MEMBER_COUNTS: readonly number[] = [1, 3, 5, 7];

/** The limits by their names in JSON, with the largest value of each. */
const LIMITS: ReadonlyMap<string, readonly [keyof ClusterLimits, number]> = new Map([
  ['bytes', ['bytes', most.stateBytesMax]],
  ['requests_per_second', ['requestsPerSecond', most.clusterRequestsPerSecondMax]],
  ['watchers', ['watchers', most.watchersMax]],
]);

/**
 * Reads the options of a new cluster. Empty text has none.
 * @throws EtcdError that names the wrong field and what is allowed
 */
export function parseClusterOptions(text: string): ClusterOptions {
  if (text.trim() === '') return {};
  const fields = read(text).fields(OPTIONS);
  const members = readMembers(fields);
  const jurisdiction = fields.get('jurisdiction');
  const limits = fields.get('limits');
  const roles = fields.get('roles');
  const users = fields.get('users');
  return {
    ...(members && { members }),
    ...(jurisdiction && { jurisdiction: readJurisdiction(jurisdiction) }),
    ...(limits && { limits: readLimits(limits) }),
    ...(roles && { roles: readRoles(roles) }),
    ...(users && { users: readUsers(users) }),
  };
}

/** Reads `{"limits":{…}}`, the body of `PATCH /clusters/<name>`. @throws EtcdError */
export function parseLimits(text: string): LimitChanges {
  const root = read(text);
  const limits = root.fields(['limits']).get('limits');
  if (limits === undefined) throw root.refusal('has no "limits", the only field that can change');
  return readLimits(limits);
}

/**
 * Determines a new cluster. Each field that its own options have replaces that of the template;
 * limits are replaced one by one. @throws EtcdError for a user with an unknown role
 */
export function mergeOptions(template: ClusterOptions, own: ClusterOptions): ClusterPlan {
  const { members, jurisdiction, roles, users } = { ...template, ...own };
  return {
    members: members ?? membersAt([null]),
    jurisdiction: jurisdiction ?? null,
    limits: changeLimits(changeLimits({}, template.limits ?? {}), own.limits ?? {}),
    auth: planAuth(roles ?? [], users ?? []),
  };
}

export function changeLimits(limits: ClusterLimits, changes: LimitChanges): ClusterLimits {
  const all = Object.entries({ ...limits, ...changes });
  return Object.fromEntries(all.filter(([, value]) => value !== null));
}

/**
 * The options, as JSON, that give a new cluster the shape of this one, whatever the template says.
 * Roles and users come with the data.
 */
export function optionsOf({ members, jurisdiction, limits, auth }: ClusterDefinition): object {
  return {
    ...membersOption(members),
    jurisdiction,
    limits: Object.fromEntries([...LIMITS].map(([name, [limit]]) => [name, limits[limit] ?? null])),
    ...(auth === null && { roles: {}, users: {} }),
  };
}

/** Empty if no cluster can begin with so many members. */
export function membersOption(members: readonly FoundingMember[]): object {
  if (!MEMBER_COUNTS.includes(members.length)) return {};
  const locations = members.map(({ location }) => location);
  return locations.includes(null) ? { members: members.length } : { locations };
}

function read(text: string): JsonField {
  const { length } = utf8(text);
  if (length > most.clusterOptionsBytesMax) {
    throw new EtcdError(
      Code.invalidArgument,
      `the options of a cluster have at most ${most.clusterOptionsBytesMax} bytes, these have ${length}`,
    );
  }
  return JsonField.read(text);
}

function readMembers(fields: ReadonlyMap<string, JsonField>): readonly FoundingMember[] | null {
  const count = fields.get('members');
  const locations = fields.get('locations');
  if (locations === undefined) return count === undefined ? null : readCount(count);
  if (count !== undefined) {
    throw count.refusal('and "locations" are both given: send one of them');
  }
  const places = locations.elements().map((element) => {
    const { value } = element;
    if (typeof value === 'string' && isLocation(value)) return value;
    throw element.mismatch(`one of ${LOCATIONS.join(', ')}`);
  });
  if (MEMBER_COUNTS.includes(places.length)) return membersAt(places);
  throw locations.refusal(
    `has ${places.length} elements: there is one for each member, and 1, 3, 5 or 7 members`,
  );
}

function readCount(field: JsonField): readonly FoundingMember[] {
  const length = Number(wholeNumberOf(field.text));
  if (!MEMBER_COUNTS.includes(length)) throw field.mismatch('1, 3, 5 or 7');
  return membersAt(Array.from({ length }, () => null));
}

function membersAt(locations: readonly FoundingMember['location'][]): readonly FoundingMember[] {
  return locations.map((location, i) => ({ name: `m${i + 1}`, location }));
}

function readJurisdiction(field: JsonField): Jurisdiction | null {
  const { value } = field;
  if (value === null) return null;
  const found = JURISDICTIONS.find((each) => each === value);
  if (found === undefined) throw field.mismatch(`one of ${JURISDICTIONS.join(', ')} or null`);
  return found;
}

function readLimits(field: JsonField): LimitChanges {
  const fields = field.fields([...LIMITS.keys()]);
  const changes: { -readonly [L in keyof LimitChanges]: LimitChanges[L] } = {};
  for (const [name, [limit, largest]] of LIMITS) {
    const given = fields.get(name);
    if (given !== undefined) changes[limit] = readLimit(given, largest);
  }
  return changes;
}

function readLimit(field: JsonField, largest: number): number | null {
  if (field.value === null) return null;
  const value = wholeNumberOf(field.text);
  if (value !== null && value >= 1 && value <= largest) return Number(value);
  throw field.mismatch(`a whole number from 1 to ${largest}, or null for no limit`);
}
