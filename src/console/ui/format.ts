/**
 * JSON with line breaks and indentation. It only moves white space, so numbers keep all their
 * digits. @returns null if the text is no JSON object or array
 */
export function indentJson(text: string): string | null {
  if (!isJson(text)) return null;
  let depth = 0;
  let out = '';
  const tokens = text.match(/"(?:[^"\\]|\\.)*"|[[\]{},:]|[^\s[\]{},:"]+/g) ?? [];
  tokens.forEach((token, i) => {
    const next = tokens[i + 1] ?? '';
    const isOpening = token === '{' || token === '[';
    if (isOpening) depth++;
    if (next === '}' || next === ']') depth--;
    out += token;
    const isEmpty = isOpening && (next === '}' || next === ']');
    if (token === ':') out += ' ';
    else if (!isEmpty && (isOpening || token === ',' || next === '}' || next === ']')) {
      out += `\n${'  '.repeat(depth)}`;
    }
  });
  return out;
}

function isJson(text: string): boolean {
  return /^\s*[[{]/.test(text) && jsonFault(text) === null;
}

/** Why the text is not JSON; null if it is. */
export function jsonFault(text: string): string | null {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return (error as SyntaxError).message;
  }
}

/** The fault of an edit that should be JSON: the value was JSON before, or now begins like it. */
export function brokenJson(before: string, after: string): string | null {
  return isJson(before) || /^\s*(?:\{\s*"|\[\s*["{])/.test(after) ? jsonFault(after) : null;
}

/** Lines of sixteen bytes: place, digits, and the characters that are printable. */
export function hexLines(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const part = [...bytes.subarray(at, at + 16)];
    const digits = part.map((byte) => byte.toString(16).padStart(2, '0')).join(' ');
    const shown = part.map((byte) =>
      byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '·',
    );
    lines.push(`${at.toString(16).padStart(8, '0')}  ${digits.padEnd(47)}  ${shown.join('')}`);
  }
  return lines.join('\n');
}
