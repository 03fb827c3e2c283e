import { posix } from 'node:path';

/**
 * Turns the wrangler.toml of the checkout, or a result of this function, into that of a Worker
 * which the package has built already. Everything that identifies the Worker and its data stays.
 * @param {string} toml
 * @param {string} dist the package's directory `dist`, relative to the new file
 */
export function builtConfiguration(toml, dist) {
  const paths = { main: 'worker.js', base_dir: '.', directory: 'console' };
  return toml
    .replace(/^# Builds the console.*\n\[build\]\n(?:.+\n)+/m, '')
    .replace(
      /^(main|base_dir|directory) = .*/gm,
      (_, name) => `${name} = ${JSON.stringify(posix.join(dist, paths[name]))}`,
    )
    .replace(/npm run (\w+)(?: --)?/g, 'npx edgetcd $1')
    .replace(/ (docs\/)/g, ' node_modules/edgetcd/$1');
}
