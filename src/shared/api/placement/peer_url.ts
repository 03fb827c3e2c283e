/**
 * The URL at which peers reach a member. `do://m4` names an object of the same deployment, and
 * `do://m4?location=weur` also says where the platform should create it. Any other URL is another
 * deployment. During a move, `&replaces=m1+m2` follows the location: see move_plan.ts.
 */
const NAME = '[A-Za-z0-9][A-Za-z0-9._-]{0,62}';
const OBJECT_URL = new RegExp(
  `^do://(${NAME})(?:\\?location=([a-z-]{2,8})(?:&replaces=(${NAME}(?:\\+${NAME})*)(&last)?)?)?$`,
);

export function objectUrl(
  name: string,
  location: string | null,
  replaced: readonly string[] = [],
): string {
  if (location === null) return `do://${name}`;
  const plan = replaced.length === 0 ? '' : `&replaces=${replaced.join('+')}`;
  return `do://${name}?location=${location}${plan}`;
}

/** The name of a member in the same deployment; empty for a member elsewhere. */
export function nameInUrl(url: string): string {
  return OBJECT_URL.exec(url)?.[1] ?? '';
}

/** The names of those members that are in the same deployment. */
export function namesInUrls(members: readonly { readonly url: string }[]): readonly string[] {
  return members.map(({ url }) => nameInUrl(url)).filter((name) => name !== '');
}

/** Where the platform should create the object; null leaves the choice to the platform. */
export function locationInUrl(url: string): string | null {
  return OBJECT_URL.exec(url)?.[2] ?? null;
}

/** The voters that a move must still replace, if this member has its plan. */
export function replacedInUrl(url: string): readonly string[] {
  return OBJECT_URL.exec(url)?.[3]?.split('+') ?? [];
}

/** The same URL, whose plan ends once this member has replaced one voter. */
export function asLast(url: string): string {
  return isLastInUrl(url) ? url : `${url}&last`;
}

export function isLastInUrl(url: string): boolean {
  return OBJECT_URL.exec(url)?.[4] !== undefined;
}

/** Whether etcd's `types.NewURLs` accepts the URL: scheme, host and port, and nothing else. */
export function isPeerUrl(url: string): boolean {
  if (OBJECT_URL.test(url)) return true;
  const host = /^https?:\/\/(\[[\da-fA-F:.]+\]|[^\s/?#@:[\]]+):(\d{1,5})$/.exec(url);
  return host !== null && Number(host[2]) <= 65_535;
}
