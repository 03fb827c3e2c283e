/** Parses a boolean like Go's `strconv.ParseBool`, which etcd uses; null for anything else. */
export function parseBoolean(text: string): boolean | null {
  if (/^(1|t|T|true|TRUE|True)$/.test(text)) return true;
  return /^(0|f|F|false|FALSE|False)$/.test(text) ? false : null;
}

/** Explains why a value that looks right may be rejected; otherwise an empty string. */
export function hintOf(text: string): string {
  if (isQuoted(text)) {
    return '; leave out the quotes, which `docker run --env-file` keeps';
  }
  return text === text.trim() ? '' : '; leave out the blanks around it';
}

/** Docker keeps the quotes in an environment file, which systemd and shells remove. */
export function isQuoted(text: string): boolean {
  return /^(["']).*\1$/s.test(text);
}
