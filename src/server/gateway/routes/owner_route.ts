import { secretProblem } from '../../../shared/api/auth/public_secrets.ts';
import type { Admission } from '../../../shared/api/call.ts';
import { asOperator } from '../../../shared/api/clusters/access.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { PORT_HEADER } from '../../../shared/api/member_port.ts';
import { OWNER_CHALLENGE } from '../../../shared/api/owner_route.ts';
import { limits } from '../../../shared/config.ts';
import { equalSecrets } from '../../../shared/lib/constant_time.ts';
import { pageContext } from '../http/call_context.ts';
import { errorResponse } from '../http/responses.ts';
import { type GatewayEnv, isOpen } from '../options/gateway_config.ts';
import { isOwnPage } from './foreign_page.ts';

/**
 * Whether the standalone Worker has the owner's route. An open deployment needs no secret, and
 * `edgetcd login` would ask for one if it found the route. A self-hosted member runs this Worker
 * too, and its ports for peers and metrics serve only their own paths.
 */
export function standaloneHasRoute(request: Request, env: GatewayEnv): boolean {
  return !!env.EDGETCD_OPERATOR_TOKEN && !isOpen(env) && !request.headers.has(PORT_HEADER);
}

/**
 * Decides on a request at the owner's route. It asks no member, so a stranger wakes no cluster, and
 * the owner gets in although the members cannot log anybody in. It reads no other variable, whose
 * error a stranger would see.
 * @returns the rights of the owner, or the refusal
 * @throws EtcdError for a malformed header
 */
export function admitOwner(request: Request, env: GatewayEnv): Admission | Response {
  const { EDGETCD_OPERATOR_TOKEN: secret } = env;
  if (!isOwnPage(request)) {
    return refusal(Code.permissionDenied, "the owner's route serves no page of another site");
  }
  if (typeof secret !== 'string' || secret.length < limits.ownerSecretCharsMin) {
    return refusal(
      Code.permissionDenied,
      "the owner's route is closed until the secret EDGETCD_OPERATOR_TOKEN of the Worker has at " +
        `least ${limits.ownerSecretCharsMin} characters: see docs/operation/production.md`,
    );
  }
  const problem = secretProblem('EDGETCD_OPERATOR_TOKEN', secret);
  if (problem !== null) return refusal(Code.permissionDenied, problem);
  const { token } = pageContext(request, false);
  if (token !== null && equalSecrets(token, secret)) return asOperator(secret);
  return refusal(
    Code.unauthenticated,
    "the owner's route takes only the secret EDGETCD_OPERATOR_TOKEN of the Worker as its token: " +
      '`npx edgetcd login --here` saves it for all commands, and for `npx edgetcd console`',
  );
}

function refusal(code: Code, reason: string): Response {
  const response = errorResponse(new EtcdError(code, `edgetcd: ${reason}`));
  response.headers.set('WWW-Authenticate', OWNER_CHALLENGE);
  return response;
}
