import { messageOf } from '../shared/lib/error.ts';
import { parseConfiguration } from '../shared/wrangler/read_file.ts';

/**
 * The variables in a wrangler file. Its secrets are in no file, so a test sets them itself.
 * @throws Error if the file cannot be read
 */
export async function variablesIn(path: string): Promise<Record<string, string>> {
  const text = await process.getBuiltinModule('fs/promises').readFile(path, 'utf8');
  try {
    const { vars } = parseConfiguration<{ vars?: Record<string, string> }>(path, text);
    // `stop` and `leader` find the members outside of all jurisdictions.
    return { ...vars, EDGETCD_JURISDICTION: '' };
  } catch (error) {
    const problem = `${path} is no JSON or TOML file (${messageOf(error)})`;
    throw new SyntaxError(`the option config: ${problem}`);
  }
}
