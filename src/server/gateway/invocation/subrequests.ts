import { ERRORS, EtcdError } from '../../../shared/api/errors/error.ts';
import { isOutOfSubrequests } from '../../../shared/api/limit_probes.ts';

/** The platform has not sent a call, because the Worker's request has made too many. */
export class SubrequestsSpent extends EtcdError {
  constructor() {
    super(...ERRORS.subrequestsSpent);
  }
}

/** The object that the gateway has called is not to blame for that error. @throws EtcdError */
export function refuseIfSpent(error: unknown): void {
  const { message, remote } = Object(error);
  if (!remote && isOutOfSubrequests(message)) throw new SubrequestsSpent();
}
