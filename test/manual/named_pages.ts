/**
 * The pages below `docs` to which messages and help texts have sent users since 0.3.0, and the
 * sections that answer them. A deployed release goes on printing its messages, so no entry may
 * leave. If an answer moves, the page must link to it, and its entry becomes that link.
 */
export const NAMED_PAGES: Readonly<Record<string, readonly string[]>> = {
  'guide/frameworks.md': ['#frameworks'],
  'guide/move-from-kv.md': ['#move-from-workers-kv'],
  'guide/records.md': ['#repair-indexes-with-reindex'],
  'guide/testing.md': ['#testing'],
  'internals/emulation.md': ['#rules-of-the-platform'],
  'operation/authentication.md': ['#service-bindings'],
  'operation/backup.md': [
    '#scheduled-backups',
    '#restore-a-running-cluster',
    '../reference/limits.md#room-for-a-restore',
    'self-hosted-recovery.md',
  ],
  'operation/cloudflare.md': [
    '#plans-and-limits',
    '../reference/limits.md#a-full-account',
    'older-releases.md#two-histories',
    'maintenance.md#add-a-member',
  ],
  'operation/discovery.md': ['#discovery'],
  'operation/maintenance.md': [
    '#quota',
    '#corruption',
    '#members',
    '#add-a-member',
    '#replace-a-member',
  ],
  'operation/metrics.md': ['#health-checks', '#cost', '#why-a-member-is-awake'],
  'operation/older-releases.md': ['#two-histories'],
  'operation/production.md': ['#set-the-secret', '#add-a-bucket'],
  'operation/self-hosted-recovery.md': ['#recovery-without-a-quorum'],
  'operation/self-hosting.md': ['#migrating-from-etcd'],
  'reference/api.md': ['#methods'],
  'reference/clusters.md': ['#access', '#create-list-and-delete'],
  'reference/configuration.md': ['#configuration'],
  'reference/limits.md': ['#plans', '#a-full-account', '#room-for-a-restore'],
  'reference/protocols.md': ['#session-protocol', '#v2-api'],
  'reference/watches.md': ['#server-sent-events'],
};
