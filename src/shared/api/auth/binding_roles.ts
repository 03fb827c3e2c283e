/** The roles in EDGETCD_BINDING_ROLES. A binding that names none gets the first. */
export function bindingRolesOf(variable: unknown): string[] {
  const names = typeof variable === 'string' ? variable.split(',') : [];
  return names.map((name) => name.trim()).filter((name) => name !== '');
}

/** Stands for the secret in the admission of a binding, so that its sockets end with its role. */
export function bindingGrant(role: string): string {
  return `binding ${role}`;
}
