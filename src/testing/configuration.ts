import { type ParseError, parse as parseJson } from 'jsonc-parser';
import { parse as parseToml } from 'smol-toml';

/**
 * The variables in a wrangler file. Its secrets are in no file, so a test sets them itself.
 * @throws Error if the file cannot be read
 */
export async function variablesIn(path: string): Promise<Record<string, string>> {
  const text = await process.getBuiltinModule('fs/promises').readFile(path, 'utf8');
  const errors: ParseError[] = [];
  const { vars } = path.endsWith('.toml')
    ? parseToml(text)
    : Object(parseJson(text, errors, { allowTrailingComma: true }));
  if (errors.length > 0)
    throw new SyntaxError(`the option config: ${path} is no JSON or TOML file`);
  // `stop` and `leader` find the members outside of all jurisdictions.
  return { ...vars, EDGETCD_JURISDICTION: '' };
}
