/** The name of a field in JSON and as a property: `mod_revision` becomes `modRevision`. */
export function camelCase(name: string): string {
  return name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
}
