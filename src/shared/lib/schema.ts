/**
 * Returns why the member must not use rows of that version, as a message for the operator; null if
 * they have the current version. A member that misread other rows would lose data.
 * @param release the name of the release that wrote them, if known
 */
export function schemaMismatch(
  found: number,
  known: number,
  release: string | null = null,
): string | null {
  if (found === known) return null;
  const isOlder = found < known;
  const way = isOlder
    ? 'go back to that release; to move on, copy its keys through the API to a new cluster'
    : 'run that release, or a later one';
  const versions = `schema version ${found}, this one knows ${known}`;
  const name = release === null ? '' : ` ${release}`;
  return `the data was written by ${isOlder ? 'an earlier' : 'a later'} release${name} (${versions}): ${way}`;
}
