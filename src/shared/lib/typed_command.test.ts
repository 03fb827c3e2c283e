import { expect, it } from 'vitest';
import { asTyped } from './typed_command.ts';

it('names the commands of the installed package as the user types them', () => {
  const texts = {
    'npm start -- --size 5': 'npx edgetcd start --size 5',
    'npm start -- member --help': 'npx edgetcd start member --help',
    'npm run grpc-proxy --': 'npx edgetcd grpc-proxy',
    'npm run cluster -- list': 'npx edgetcd cluster list',
    'created by npm start; choose': 'created by npx edgetcd start; choose',
    'npm run member reads a file': 'npx edgetcd member reads a file',
    'npm run restores': 'npm run restores',
  };
  for (const [script, typed] of Object.entries(texts)) {
    expect(asTyped(script, true)).toBe(typed);
    expect(asTyped(script, false)).toBe(script);
  }
});
