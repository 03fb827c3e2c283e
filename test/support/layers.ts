/**
 * The allowed imports of each layer of src, as in docs/ARCHITECTURE.md: dependencies only point
 * down. The modules in `types` may be imported as types only. Every layer may import lib and
 * itself.
 */
interface Layer {
  readonly values: readonly string[];
  readonly types?: readonly string[];
  /** Packages and platform modules; a name includes its subpaths. */
  readonly packages?: readonly string[];
}

const node = 'node:';
const hashes = '@noble/hashes';
const protobuf = '@bufbuild/protobuf';
/** The parts around the Raft node may import each other's types, but values only as listed. */
const parts = [
  ...['member/auth', 'member/bootstrap', 'member/config', 'member/environment', 'member/identity'],
  ...['member/lease', 'member/maintenance', 'member/membership', 'member/platform'],
  ...['member/part', 'member/raft_node', 'member/read_lease'],
];
/** These folders of src/cli are layers of their own, below the commands. */
const besideCommands = ['cli/conditions', 'cli/init', 'cli/snapshot'];
const member = { types: [...parts, 'raft', 'state', 'storage', 'transport', 'watch'] };
export const layers: Readonly<Record<string, Layer>> = {
  index: { values: ['gateway', 'worker'] },
  build: { values: ['index', 'node/tools', 'testing'], packages: [node, 'cloudflare:workers'] },
  worker: { values: ['gateway', 'member/server'], packages: ['cloudflare:workers'] },
  'node/bootstrap': { values: ['node/run_program', 'node/toolchain'], packages: [node] },
  'node/worker_bundle': { values: [] },
  'node/run_program': { values: [], packages: [node] },
  cli: {
    // The commands read their configuration with the code of the members and the gateway.
    values: [
      ...['api', 'browse', 'client', 'config', 'gateway', 'member/config', 'node', 'records'],
      ...besideCommands,
    ],
    packages: [node, 'ws'],
  },
  'cli/conditions': { values: ['api', 'config'], types: ['gateway', 'worker'] },
  'cli/init': { values: ['config', 'node/common'], packages: [node, 'jsonc-parser', 'smol-toml'] },
  'node/tools': { values: ['node/toolchain'], packages: [node] },
  'node/toolchain': { values: [], packages: [node] },
  'cli/snapshot': {
    values: ['api', 'config', 'node/backend', 'node/bbolt', 'node/common', 'node/supervisor'],
    packages: [node],
  },
  'node/proxy': {
    values: [
      ...['api', 'config', 'gateway', 'member/bootstrap', 'metrics'],
      ...['node/common', 'node/console', 'node/front', 'node/supervisor', 'node/tls'],
    ],
    types: ['cli'],
    packages: [node],
  },
  'node/supervisor': {
    values: [
      ...['api', 'client', 'config', 'metrics', 'transport'],
      ...['node/common', 'node/console', 'node/front', 'node/grpc'],
      ...['node/tls', 'node/tools', 'node/worker_bundle'],
    ],
    types: ['cli'],
    packages: [node, 'esbuild'],
  },
  'node/front': {
    // The fast path reads the headers of a call with the gateway's code.
    values: ['api', 'client', 'config', 'gateway', 'node/common', 'node/console'],
    types: ['node/tls'],
    packages: [node, 'ws'],
  },
  'node/tls': {
    values: ['api', 'config', 'node/common'],
    packages: [node, '@peculiar/x509', 'reflect-metadata'],
  },
  'node/console': { values: ['node/common', 'node/tools'], packages: [node] },
  'node/grpc': {
    values: ['api', 'client', 'config', 'metrics', 'node/backend', 'node/common', 'node/front'],
    packages: [node, protobuf],
  },
  'node/backend': { values: ['api', 'config', 'state', 'node/bbolt'], packages: [protobuf] },
  'node/bbolt': { values: [] },
  'node/common': { values: ['api'], packages: [node] },
  // The page in browsers.
  console: {
    values: ['api', 'browse', 'client', 'config', 'records'],
    packages: ['preact', '@preact/signals', 'lucide-preact', '@codemirror', '@lezer/highlight'],
  },
  browse: { values: ['api', 'client', 'config', 'metrics', 'records'], packages: ['js-yaml'] },
  records: { values: ['api', 'config'] },
  client: { values: ['api'] },
  // The app brings the client.
  'client/adapters': { values: ['api', 'config', 'records'], types: ['client'] },
  // The build adds the Worker.
  testing: { values: ['client'], types: ['api', 'storage'] },
  gateway: {
    values: ['api', 'config', 'metrics', 'v2/gateway'],
    packages: [hashes, 'hono'],
  },
  'v2/gateway': { values: ['api', 'config', 'gateway'] },
  'v2/server': {
    types: [...member.types, 'member/rpc'],
    values: [
      ...['api', 'config', 'state'],
      ...['member/identity', 'member/platform', 'member/streams'],
    ],
    packages: [protobuf],
  },
  'member/server': {
    values: ['api', 'config', 'member', 'metrics', 'raft', 'state', 'storage', 'transport', 'v2'],
    types: ['watch'],
    packages: [protobuf, hashes, 'cloudflare:workers'],
  },
  'member/replica_pool': { values: ['api', 'config'], types: ['metrics'] },
  'member/clusters': {
    types: [...member.types, 'member/rpc'],
    values: [
      'api',
      'config',
      'records',
      'state',
      'storage',
      'member/auth',
      'member/platform',
      'member/read_lease',
    ],
  },
  'member/replica': {
    types: [...member.types, 'member/rpc'],
    values: ['api', 'config', 'state', 'storage', 'member/maintenance', 'member/raft_node'],
    packages: [protobuf],
  },
  'member/streams': {
    ...member,
    values: ['api', 'config', 'member/rpc'],
    packages: [protobuf],
  },
  'member/rpc': {
    ...member,
    values: [
      ...['api', 'config', 'metrics', 'state', 'watch'],
      ...['member/auth', 'member/identity', 'member/lease', 'member/maintenance'],
      ...['member/membership', 'member/raft_node', 'member/read_lease'],
    ],
    packages: [protobuf],
  },
  'member/raft_node': {
    ...member,
    values: [
      'api',
      'config',
      'raft',
      'state',
      'member/auth',
      'member/identity',
      'member/maintenance',
    ],
    packages: [protobuf],
  },
  'member/read_lease': { ...member, values: ['api', 'config', 'state'], packages: [protobuf] },
  'member/membership': {
    ...member,
    values: [
      ...['api', 'config', 'raft', 'state', 'storage', 'transport'],
      ...['member/bootstrap', 'member/identity', 'member/platform'],
    ],
    packages: [protobuf],
  },
  'member/bootstrap': {
    ...member,
    values: ['api', 'config', 'member/config', 'member/identity'],
  },
  'member/auth': {
    ...member,
    values: ['api', 'config', 'state', 'member/maintenance'],
    packages: ['jose'],
  },
  'member/config': { ...member, values: ['api', 'config'] },
  'member/maintenance': {
    ...member,
    values: ['api', 'config', 'state', 'member/identity', 'member/read_lease'],
    packages: [protobuf, hashes],
  },
  'member/lease': { ...member, values: ['api', 'config'], packages: [protobuf] },
  'member/platform': { ...member, values: ['api', 'config', 'state', 'storage'] },
  'member/identity': { ...member, values: [] },
  'member/part': { types: [...member.types, 'config'], values: [] },
  'member/environment': { types: [...member.types, 'api'], values: [] },
  watch: { values: ['state', 'api', 'config'], packages: [protobuf] },
  transport: { values: ['config'], types: ['raft'], packages: ['cbor-x'] },
  storage: { values: ['config'], types: ['raft', 'state'] },
  metrics: { values: ['api', 'config'] },
  state: { values: ['api', 'config'], packages: [protobuf, hashes] },
  raft: { values: ['config'] },
  api: { values: ['config'], packages: [protobuf, hashes, 'jose'] },
  config: { values: [] },
  lib: { values: [] },
};

/** Divided folders: each folder in them is a layer. */
const divided = ['member', 'node', 'v2'];

export function layerOf(path: string): string {
  const inGroup = path.replace(/^src\/(server\/|shared\/)?|\.(tsx?|mjs)$/g, '');
  const [name = '', folder = ''] = inGroup.split('/');
  const inner = `${name}/${folder}`;
  return divided.includes(name) || inner in layers ? inner : name;
}

/** Whether the layer is one of the folders, or in one of them. */
export function isIn(layer: string, folders: readonly string[]): boolean {
  return folders.includes(layer) || folders.includes(layer.split('/')[0] ?? '');
}
