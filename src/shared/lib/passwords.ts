/**
 * A message with `***` for the password of each URL in it, because logs and responses keep it.
 * A wrong URL may have any character in its password, so that ends only at the last @.
 */
export function withoutPasswords(text: string): string {
  if (!text.includes('@')) return text;
  const hidden = '$1***';
  return (
    text
      .replace(/(\/\/[^\s/:[]{0,256}:)(?:(?!:\/\/)\S){1,2048}(?=@)/g, hidden)
      // In quotes it may have blanks too, unless it begins like a port.
      .replace(/(\/\/[^\s/:[]{0,256}:)(?!\d+\b)[^"\n@]{1,256}(?=@[^"\n]{0,2048}")/g, hidden)
      // Without a scheme, only a host with a port tells a URL from other text.
      .replace(/([",=][^\s/:",=[]{1,256}:)(?!\/\/)[^\s",]{1,256}(?=@[\w.:[\]-]+:\d)/g, hidden)
  );
}
