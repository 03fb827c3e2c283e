import { expect, it } from 'vitest';
import { type KeyJson, pageTag } from './entity_tag.ts';

const tagOf = (kvs: readonly KeyJson[]) => pageTag('7', kvs, JSON.stringify(kvs));

it('the tag of a page changes when any key but the newest is deleted', async () => {
  const [a, b, c] = [2, 3, 9].map((revision) => ({
    key: `${revision}`,
    mod_revision: `${revision}`,
  }));
  // In the last page another key has moved up.
  const pages = [[a, c], [c], [b, c]] as KeyJson[][];
  expect(new Set(await Promise.all(pages.map(tagOf))).size).toBe(pages.length);
});
