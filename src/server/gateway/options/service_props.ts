import { admitAs } from '../../../shared/api/auth/admission.ts';
import { bindingGrant } from '../../../shared/api/auth/binding_roles.ts';
import type { Admission } from '../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';

/** What the configuration of a service binding may say: the fields of a `ClusterTarget`. */
const FIELDS = ['role', 'sub', 'cluster'] as const;
type Props = { readonly [name in (typeof FIELDS)[number]]?: string };

/**
 * The rights and the cluster of a service binding. Only the platform sets its props.
 * @param roles those that the deployment allows
 * @throws EtcdError
 */
export function admitService(
  props: unknown,
  roles: readonly string[],
): { readonly admission: Admission; readonly cluster: string | null } {
  const { role = roles[0], sub, cluster = null } = checked(props ?? {});
  if (role === undefined || !roles.includes(role)) {
    const what = role === undefined ? 'any role' : `the role ${role}`;
    const way = 'add it to the variable EDGETCD_BINDING_ROLES of the Worker that has the cluster';
    throw new EtcdError(Code.permissionDenied, `edgetcd: a binding may not take ${what}: ${way}`);
  }
  return { admission: { ...admitAs(role, sub), secret: bindingGrant(role) }, cluster };
}

/** A misspelt field must not leave a binding with the default role, or with all clusters. */
function checked(props: NonNullable<unknown>): Props {
  const isValid = ([name, value]: [string, unknown]) =>
    FIELDS.some((field) => field === name) && typeof value === 'string';
  if (typeof props === 'object' && Object.entries(props).every(isValid)) return props;
  const rule = `the props of a binding may have only the strings ${FIELDS.join(', ')}`;
  throw new EtcdError(Code.invalidArgument, `edgetcd: ${rule}, not ${JSON.stringify(props)}`);
}
