import { TYPED_CONFIGURATION, typedName } from '../../node/common/wrangler_files.ts';
import { isPackageEntry, OWN_MAIN } from './main_module.ts';
import { variablesFor } from './members.ts';
import { BINDING, DECLARATION } from './wrangler_config.ts';

/** The Worker's main module, as an import of the type `cf-worker` or as a path. */
const ENTRYPOINT =
  /from\s*['"]([^'"]+)['"]\s*with\s*\{\s*type:\s*['"]cf-worker|\bentrypoint"?:\s*['"]([^'"]+)/;

/**
 * Reads `cloudflare.config.ts`. It is a program, so only its author can change it safely.
 * @returns the main module, if the text names it, and the lines that the user must add
 */
export function readTypedConfiguration(text: string, members: number) {
  const [, imported, named] = ENTRYPOINT.exec(text) ?? [];
  const main = imported ?? named ?? null;
  const name = typedName(text) ?? '<the name of this Worker>';
  const { class_name: exported } = BINDING;
  const lines = [
    'exports: {',
    `  ${exported}: { type: '${DECLARATION.type}', storage: '${DECLARATION.storage}' },`,
    '},',
    'env: {',
    `  ${BINDING.name}: { type: 'durable-object', worker: ${name}, exportName: '${exported}' },`,
    ...Object.entries(variablesFor(members)).map(
      ([key, value]) => `  ${key}: { type: 'text', value: '${value}' },`,
    ),
    '},',
  ];
  const added = `add to the worker in ${TYPED_CONFIGURATION}:\n${lines.map((line) => `  ${line}`).join('\n')}`;
  const setsMembers = !text.includes(exported);
  const manual = [
    ...(setsMembers ? [added] : []),
    ...(isPackageEntry(main)
      ? [`replace ${main} in ${TYPED_CONFIGURATION} with ./${OWN_MAIN}`]
      : []),
  ];
  return { change: null, setsMembers, main, manual };
}
