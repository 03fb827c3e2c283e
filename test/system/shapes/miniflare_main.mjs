// Runs a bundled Worker under Miniflare, in a process of its own that the test can kill.

import { readFileSync } from 'node:fs';
import { launchMiniflare } from '../../support/miniflare.ts';

const { script, port, directory, hasBucket, bindings, ...compatibility } = JSON.parse(
  process.argv[2],
);
await launchMiniflare({
  name: 'edgetcd',
  modules: true,
  script: readFileSync(script, 'utf8'),
  ...compatibility,
  bindings,
  durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true } },
  r2Buckets: hasBucket ? ['BACKUPS'] : [],
  resourcePersistencePath: directory,
  host: '127.0.0.1',
  port,
  // Miniflare would hide a crash of the runtime by starting it again.
  unsafeHandleRuntimeRestart: () => {
    console.error('the runtime has crashed');
    process.exit(1);
  },
}).ready;
