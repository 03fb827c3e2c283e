import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * The licences of the packages whose code is in the bundles, which have to accompany it.
 * @param {string} root
 * @param {readonly string[]} files the files in the bundles
 */
export function noticesOf(root, files) {
  const packages = files.flatMap((path) => {
    // A package may be inside the one that needs it.
    const found = /((?:node_modules\/(?:@[^/]+\/)?[^/]+\/)+)/.exec(path);
    return found === null ? [] : [found[1]];
  });
  return [...new Set(packages)]
    .sort()
    .map((folder) => noticeOf(join(root, folder)))
    .join('\n');
}

function noticeOf(directory) {
  const { name, version, license } = JSON.parse(
    readFileSync(join(directory, 'package.json'), 'utf8'),
  );
  const file = readdirSync(directory).find((each) => /^licen[cs]e/i.test(each));
  const text = file === undefined ? '' : readFileSync(join(directory, file), 'utf8').trim();
  return `${name} ${version} (${license})\n\n${text}\n`;
}
