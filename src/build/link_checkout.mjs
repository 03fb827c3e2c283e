// For `npx edgetcd` in a checkout, npm runs the script `prepare`, hides its output, and then runs
// the package's program. A build would delay each command, and fails without the dependencies.
// So until the next build, that program does what `npm run edgetcd` does.
import { mkdirSync, writeFileSync } from 'node:fs';

const PROGRAM = `#!/usr/bin/env node
import { fileURLToPath } from 'node:url';

const bootstrap = new URL('../../src/node/bootstrap.mjs', import.meta.url);
process.argv.splice(1, 1, fileURLToPath(bootstrap), 'edgetcd');
await import(bootstrap.href);
`;

const folder = new URL('../../dist/cli/', import.meta.url);
mkdirSync(folder, { recursive: true });
writeFileSync(new URL('edgetcd.js', folder), PROGRAM, { mode: 0o755 });
