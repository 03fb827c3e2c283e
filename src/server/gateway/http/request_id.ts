import { limits } from '../../../shared/config.ts';

export const REQUEST_ID_HEADER = 'X-Request-Id';

/** Letters, digits and the usual separators of ids, which are safe in a log. */
const ID = new RegExp(`^[\\w.:/+=@-]{1,${limits.requestIdCharsMax}}$`);

/** The client's id for its request; null if it is absent or malformed. */
export function givenRequestId(headers: Headers): string | null {
  const id = headers.get(REQUEST_ID_HEADER);
  return id !== null && ID.test(id) ? id : null;
}
