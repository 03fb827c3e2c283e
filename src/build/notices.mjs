import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** This licence must accompany the code in full, and the head of a source file only names it. */
const APACHE = { name: 'Apache-2.0', text: 'node_modules/typescript/LICENSE.txt' };

const read = (...path) => readFileSync(join(...path), 'utf8').trim();

/**
 * The licences of the packages whose code is in the bundles, which have to accompany it.
 * @param {string} root
 * @param {readonly string[]} files the files in the bundles
 * @throws if a package has no terms
 */
export function noticesOf(root, files) {
  const packages = files.flatMap((path) => {
    // A package may be inside the one that needs it.
    const found = /((?:node_modules\/(?:@[^/]+\/)?[^/]+\/)+)/.exec(path);
    return found === null ? [] : [found[1]];
  });
  return [...new Set(packages)]
    .sort()
    .map((folder) => noticeOf(root, join(root, folder)))
    .join('\n');
}

function noticeOf(root, directory) {
  const { name, version, license } = JSON.parse(read(directory, 'package.json'));
  const texts = readdirSync(directory)
    .filter((file) => /^(licen[cs]e|notice|copyright)/i.test(file))
    .map((file) => read(directory, file));
  if (texts.length === 0) {
    texts.push(...termsInSource(directory));
    if (texts.length === 0) throw new Error(`${name} has no licence text, so do not bundle it`);
    if (license.includes(APACHE.name)) texts.push(read(root, APACHE.text));
  }
  return `${name} ${version} (${license})\n\n${texts.join('\n\n')}\n`;
}

/** The distinct copyright comments in the code of a package, which the bundler drops. */
function termsInSource(directory) {
  const comments = readdirSync(directory, { recursive: true })
    .filter((file) => /\.[cm]?js$/.test(file))
    .flatMap((file) => read(directory, file).match(/^\/\/ Copyright.*(\n\/\/.*)*/m)?.[0] ?? []);
  const terms = [...new Set(comments)].sort().map((comment) => comment.replace(/^\/\/ ?/gm, ''));
  // In some files, another comment follows without a blank line.
  return terms.filter((text) => !terms.some((other) => other !== text && text.startsWith(other)));
}
