import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { parse as parseJson } from 'jsonc-parser';
import { parse as parseToml } from 'smol-toml';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { templateDirectory } from '../../node/tools.ts';
import { variablesIn } from '../../testing/configuration.ts';
import { writeChange } from './change.ts';
import { nextSteps } from './next_steps.ts';
import { ROUTE_BY_HAND } from './owner_route.ts';
import { planProject } from './plan.ts';

let directory = '';
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'edgetcd-init-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

const wholePlan = () => planProject(directory, templateDirectory, '^1.2.3');

/** Most Workers of these tests have no handler that could take the owner's route. */
function plan() {
  const { changes, manual } = wholePlan();
  return { changes, manual: manual.filter((step) => step !== ROUTE_BY_HAND) };
}

function write(files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
}

/** Carries out the plan. @returns the paths that were created, and those that were changed */
function apply(): [created: string[], changed: string[]] {
  const { changes } = plan();
  for (const change of changes) writeChange(directory, change);
  const paths = (isNew: boolean) =>
    changes.flatMap(({ path, adds }) => ((adds === null) === isNew ? [path] : []));
  return [paths(true), paths(false)];
}

const read = (path: string): string => readFileSync(join(directory, path), 'utf8');

/** start_settings.test.ts has the other layouts. */
const start = {
  find_additional_modules: true,
  base_dir: 'node_modules/edgetcd/dist',
  rules: [{ type: 'ESModule', globs: ['**/edgetcd-*.js'], fallthrough: true }],
};

const members = {
  durable_objects: { bindings: [{ name: 'MEMBER', class_name: 'EtcdMember' }] },
  migrations: [{ tag: 'edgetcd', new_sqlite_classes: ['EtcdMember'] }],
  vars: {
    ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3',
    ETCD_QUOTA_BACKEND_BYTES: '350000000',
  },
};

describe('edgetcd init', () => {
  it('creates a project in an empty directory, once', () => {
    const [created, changed] = apply();
    expect(created).toEqual([
      ...['package.json', '.gitignore', 'tsconfig.json', 'wrangler.toml'],
      ...['src/index.ts', 'src/visits.ts', 'test/visits.test.ts', 'test/worker.test.ts'],
      'test/edgetcd.test.ts',
    ]);
    expect(changed).toEqual([]);
    expect(parseToml(read('wrangler.toml'))).toMatchObject(members);
    expect(read('wrangler.toml')).not.toContain('ALLOW_NONE_AUTHENTICATION');
    const manifest = JSON.parse(read('package.json'));
    expect(manifest.dependencies).toEqual({ edgetcd: '^1.2.3' });
    expect(manifest.name).toMatch(/^edgetcd-init-/);
    expect(plan()).toEqual({ changes: [], manual: [] });
  });

  it('makes modules of the files in a directory where only npm install has run', () => {
    write({ 'package.json': '{ "dependencies": { "edgetcd": "file:edgetcd.tgz" } }' });
    apply();
    const { type, dependencies } = JSON.parse(read('package.json'));
    expect([type, dependencies]).toEqual(['module', { edgetcd: 'file:edgetcd.tgz' }]);
  });

  it('keeps the files and dependencies that a directory has', () => {
    const own = {
      'src/visits.ts': 'mine',
      'package.json': '{\n\t"scripts": { "test": "mocha" }\n}',
    };
    write(own);
    const [created, changed] = apply();
    expect(created).not.toContain('src/visits.ts');
    expect(changed).toEqual(['package.json']);
    expect(read('src/visits.ts')).toBe('mine');
    expect(JSON.parse(read('package.json')).scripts).toEqual({
      ...{ test: 'mocha', dev: 'edgetcd dev', deploy: 'edgetcd deploy', types: 'tsc' },
    });
  });

  it.each([
    ['wrangler.toml', 'main = "w.ts"'],
    ['wrangler.jsonc', '{\n  "main": "w.ts"\n}'],
  ])('says in %s when to raise the quota, and sets none for existing members', (path, text) => {
    write({ [path]: text, 'w.ts': '' });
    apply();
    expect(read(path)).toMatch(/(#|\/\/) Fits the Free plan.*doctor.*\n *"?ETCD_QUOTA/);
    write({ [path]: read(path).replace('ETCD_QUOTA_BACKEND_BYTES', 'OTHER') });
    expect(plan().changes).toEqual([]);
  });

  it('keeps a file whose change cannot be written', () => {
    write({ 'wrangler.toml': 'main = "w.ts"', 'wrangler.toml.edgetcd-new/a': '', 'w.ts': '' });
    expect(apply).toThrow(/cannot write .*wrangler\.toml: EISDIR/);
    expect(read('wrangler.toml')).toBe('main = "w.ts"');
  });

  it('replaces the test script that npm init writes', () => {
    const test = 'echo "Error: no test specified" && exit 1';
    write({ 'package.json': JSON.stringify({ scripts: { test } }) });
    apply();
    expect(JSON.parse(read('package.json')).scripts.test).toBe('vitest run');
  });

  it('adds the export to a main module that the directory has', () => {
    write({ 'src/index.ts': 'export default {};' });
    apply();
    expect(read('src/index.ts')).toContain("export { EtcdMember } from 'edgetcd';");
    expect(plan()).toEqual({ changes: [], manual: [] });
  });

  it('changes the configuration that wrangler reads, if there are several', () => {
    write({ 'wrangler.toml': 'main = "w.js"', 'wrangler.json': '{ "main": "w.js" }', 'w.js': '' });
    expect(apply()[1]).toContain('wrangler.json');
  });

  it.each([
    [
      'wrangler.toml',
      parseToml,
      `# Mine
main = "src/w.js"

[vars]
A = "1"

[[durable_objects.bindings]]
name = "R"
class_name = "R"

[[migrations]]
tag = "v1"
new_classes = ["R"]

[observability]
enabled = true
`,
    ],
    [
      'wrangler.jsonc',
      parseJson,
      `{
  // Mine
  "main": "src/w.js",
  "vars": { "A": "1" },
  "durable_objects": { "bindings": [{ "name": "R", "class_name": "R" }] },
  "migrations": [{ "tag": "v1", "new_classes": ["R"] }],
  "observability": { "enabled": true },
}`,
    ],
  ])('adds the members to an existing Worker with %s', (path, parse, text) => {
    write({ [path]: text, 'src/w.js': 'export default {};', 'package.json': '{}' });
    const [created, changed] = apply();
    expect([created, changed]).toEqual([
      ['.gitignore', 'test/edgetcd.test.ts'],
      ['package.json', path, 'src/w.js'],
    ]);
    expect(read(path)).toContain('Mine');
    expect(parse(read(path))).toEqual({
      main: 'src/w.js',
      ...start,
      vars: { A: '1', ...members.vars },
      durable_objects: {
        bindings: [{ name: 'R', class_name: 'R' }, ...members.durable_objects.bindings],
      },
      migrations: [{ tag: 'v1', new_classes: ['R'] }, ...members.migrations],
      observability: { enabled: true },
    });
    expect(read('src/w.js')).toBe("export default {};\n\nexport { EtcdMember } from 'edgetcd';\n");
    expect(plan()).toEqual({ changes: [], manual: [] });
  });

  it.each(['', '{ "main": "w.js", '])('reports a wrangler.json that is broken: %s', (text) => {
    write({ 'wrangler.json': text, 'package.json': '{}' });
    expect(plan().manual).toEqual([expect.stringMatching(/^wrangler.json cannot be read/)]);
  });

  it.each([
    ['compatibility_date = "2025-01-01"', [/^raise compatibility_date .* to 2026-11-17/]],
    ['compatibility_date = "2026-12-01"', []],
    ['compatibility_date = "2025-01-01"\ncompatibility_flags = ["enable_request_signal"]', []],
    [
      'compatibility_date = "2024-01-01"\ncompatibility_flags = ["enable_request_signal"]',
      [/^raise compatibility_date .* or later$/],
    ],
    ['[env.staging]\nname = "s"', [/^add to env\.staging in wrangler\.toml, which inherits none/]],
  ])('says what else an existing Worker needs: %s', (text, reasons) => {
    write({ 'wrangler.toml': `main = "w.js"\n${text}`, 'w.js': '' });
    expect(plan().manual).toEqual(reasons.map((reason) => expect.stringMatching(reason)));
  });

  it.each([
    ['wrangler.toml', parseToml, 'main = "w.js"\n[exports.R]\ntype = "durable-object"'],
    ['wrangler.json', parseJson, '{"main":"w.js","exports":{"R":{"type":"durable-object"}}}'],
  ])('declares the class beside the others in the exports of %s', (path, parse, text) => {
    write({ [path]: text, 'w.js': '' });
    apply();
    const { migrations, exports } = parse(read(path));
    expect([migrations, Object.keys(exports)]).toEqual([undefined, ['R', 'EtcdMember']]);
    expect(exports.EtcdMember).toEqual({ type: 'durable-object', storage: 'sqlite' });
    expect(plan()).toEqual({ changes: [], manual: [] });
  });

  it('names the settings that it leaves to the user', () => {
    write({ 'wrangler.toml': 'main = "w.js"\n[observability]\nenabled = true', 'w.js': '' });
    const tips = plan().changes.flatMap((change) => change.tips ?? []);
    expect(tips.join()).toMatch(/invocation_logs.*request_signal_passthrough/);
  });

  it.each([
    [null, /^\.dev\.vars\*$/m],
    ['dist\r\n# .dev.vars', /^dist\r\n# \.dev\.vars\r\n\.dev\.vars\*\r\n$/],
    ['/.dev.vars\n', /^\/\.dev\.vars\n$/],
  ])('keeps the local secrets out of git, with the .gitignore %j', (before, after) => {
    if (before !== null) write({ '.gitignore': before });
    apply();
    expect(read('.gitignore')).toMatch(after);
  });

  it('names the next steps with the tools of the project', () => {
    apply();
    expect(nextSteps(directory).join()).toBe('npm install,npm run test,npx edgetcd dev');
    expect(nextSteps(directory, 'yarn/4.1.0')[0]).toBe('yarn install');
    const manifest = { devDependencies: { '@cloudflare/vite-plugin': '1', vitest: '4' } };
    write({ 'pnpm-lock.yaml': '', 'package.json': JSON.stringify(manifest) });
    expect(nextSteps(directory, 'npm/11').join()).toBe(
      'pnpm install,pnpm exec vitest run,pnpm exec vite',
    );
  });

  it('gives a Worker whose main module is in a package one of its own', () => {
    const entry = '@astrojs/cloudflare/entrypoints/server';
    write({ 'wrangler.jsonc': JSON.stringify({ main: entry }) });
    apply();
    expect(parseJson(read('wrangler.jsonc'))).toEqual({
      main: 'src/worker.ts',
      ...start,
      ...members,
    });
    expect(read('src/worker.ts')).toContain(`export { default } from '${entry}';`);
    expect(plan()).toEqual({ changes: [], manual: [] });
  });

  it.each([
    ["import * as entrypoint from './w.ts' with { type: 'cf-worker' };", 'w.ts', 1],
    ["const rest = { entrypoint: './w.ts' };", 'w.ts', 1],
    ["import * as entrypoint from '@a/b/server' with { type: 'cf-worker' };", 'src/worker.ts', 2],
  ])('prints what cloudflare.config.ts lacks, with %s', (head, main, steps) => {
    const text = `${head}\nexport default defineConfig({ worker: { name: 'shop', ...rest } });`;
    write({ 'cloudflare.config.ts': text, 'w.ts': '' });
    const { manual } = plan();
    expect(manual).toHaveLength(steps);
    expect(manual[0]).toContain("worker: 'shop', exportName: 'EtcdMember'");
    expect(apply().flat()).not.toContain('wrangler.toml');
    expect(read(main)).toContain('EtcdMember');
  });

  it('keeps the plugins of Vite out of the tests', () => {
    write({ 'wrangler.toml': 'main = "w.ts"', 'w.ts': '', 'vite.config.ts': '' });
    expect(apply()[0]).toContain('vitest.config.ts');
  });

  it('keeps the line ends of a file', () => {
    write({ 'wrangler.toml': 'name = "a"\r\nmain = "w.ts"\r\n', 'w.ts': 'export {};\r\n' });
    apply();
    for (const path of ['wrangler.toml', 'w.ts']) expect(read(path)).not.toMatch(/[^\r]\n/);
  });

  it('adds tables to a configuration without any', () => {
    write({ 'wrangler.toml': 'main = "w.ts"', 'w.ts': '' });
    apply();
    expect(parseToml(read('wrangler.toml'))).toEqual({ main: 'w.ts', ...start, ...members });
  });

  it.each([
    ['durable_objects = { bindings = [] }\nmain = "w.js"', /wrangler.toml has another form/],
    ['main = ', /wrangler.toml cannot be read/],
    ['main = ".svelte-kit/cloudflare/_worker.js"', /a build writes this Worker/],
    ['pages_build_output_dir = "out"', /a build writes this Worker/],
    ['name = "a"', /main module of the Worker/],
    [
      '[[durable_objects.bindings]]\nname = "MEMBER"\nclass_name = "Person"',
      /binds MEMBER to the class Person/,
    ],
  ])('explains what it cannot change: %s', (text, reason) => {
    write({ 'wrangler.toml': text, 'w.js': '', 'package.json': '{}' });
    const { changes, manual } = plan();
    expect(manual).toEqual([expect.stringMatching(reason)]);
    expect(changes.find(({ path }) => path === 'w.js')).toBeUndefined();
  });
});

describe.each([
  ['a Worker', { 'wrangler.toml': 'main = "w.js"', 'w.js': '' }],
  ['a folder without a Worker', {}],
])('the tests of %s', (_, worker) => {
  it.each([
    ['vite.config.js', 'export default { test: { globals: true } };'],
    ['vite.config.mts', "import { cloudflareTest } from '@cloudflare/vitest-plugin';"],
    ['vitest.config.cjs', ''],
    ['vitest.workspace.json', ''],
    ['jest.config.js', ''],
    ['package.json', '{ "scripts": { "test:unit": "node --test" } }'],
    ['src/deep/price.spec.tsx', ''],
    ['test/price.js', ''],
    ['spec/shop/priceSpec.js', ''],
  ])('stay as they are with %s', (path, text) => {
    write({ ...worker, 'vite.config.js': '', [path]: text });
    expect(wholePlan().notes).toEqual([expect.stringContaining('testing.md')]);
    expect(apply().flat().join()).not.toContain('test');
    expect(read('package.json')).not.toMatch(/vitest|"module"/);
    expect(nextSteps(directory).join()).not.toContain('vitest');
  });

  it('get a package that npm will not publish', () => {
    write({ ...worker, 'tests/test_price.py': '' });
    apply();
    expect(JSON.parse(read('package.json'))).toMatchObject({
      name: expect.stringMatching(/^edgetcd-init/),
      private: true,
    });
  });

  it('are not those of its dependencies, nor the description of an API', () => {
    write({ ...worker, 'node_modules/a/a.test.js': '', 'src/latest.js': '', 'spec/api.yaml': '' });
    expect(apply()[0]).toContain('test/edgetcd.test.ts');
  });
});

it('adds no test that the root of a workspace would run', () => {
  write({ 'package.json': '{}', 'vitest.config.ts': '' });
  write({ 'apps/a/wrangler.toml': 'main = "w.js"', 'apps/a/w.js': '' });
  const { changes } = planProject(join(directory, 'apps/a'), templateDirectory, '^1');
  expect(changes.map(({ path }) => path).join()).not.toContain('test');
});

it.each([
  {},
  { 'wrangler.toml': 'main = "w.js"\n[env.staging]' },
  { 'wrangler.jsonc': '{ "main": "w.js" }' },
  { 'cloudflare.config.ts': "const rest = { entrypoint: './w.js' };" },
])('sets the chosen number of members in %j', (files) => {
  write({ ...files, 'w.js': '' });
  const chosen = planProject(directory, templateDirectory, '^1', 1);
  expect(chosen.setsMembers).toBe(true);
  expect(JSON.stringify(chosen)).toMatch(/ETCD_INITIAL_CLUSTER.{1,30}m1=do:/);
  expect(JSON.stringify(chosen)).not.toContain('m2=');
});

it('keeps the members that a project has', () => {
  apply();
  expect(planProject(directory, templateDirectory, '^1', 1)).toMatchObject({
    changes: [],
    setsMembers: false,
  });
});

describe("the owner's route of an existing project", () => {
  const toml = 'main = "src/w.ts"\ncompatibility_date = "2026-12-01"\n';

  it.each([
    [
      'export default {\n  async fetch(req: Request, bindings: Env) {\n    return go();\n  },\n};\n',
      "Env) {\n    if (new URL(req.url).pathname.startsWith('/edgetcd/')) return gateway.operate(req, bindings as never);\n    return go();",
    ],
    [
      'const etcd = createGateway();\nconst api = new Hono();\napi.use(login);\nexport default api;\n',
      "api.all('/edgetcd/*', (c) => etcd.operate(c.req.raw, c.env));\napi.use(login);",
    ],
  ])('is added once, before the other routes of %j', (source, routed) => {
    write({ 'wrangler.toml': toml, 'src/w.ts': source });
    apply();
    expect(read('src/w.ts')).toContain(routed);
    expect(read('src/w.ts').match(/= createGateway\(/g)).toHaveLength(1);
    expect(wholePlan()).toMatchObject({ changes: [], manual: [] });
  });

  it('is shown for a Worker of another form, until one of its files has it', () => {
    write({ 'wrangler.toml': toml, 'src/w.ts': "export { default } from './app.ts';\n" });
    apply();
    expect(wholePlan()).toMatchObject({ changes: [], manual: [ROUTE_BY_HAND] });
    write({ 'src/app.ts': 'export default { fetch: gateway.operate };\n' });
    expect(wholePlan().manual).toEqual([]);
  });
});

it.each([
  ['wrangler.jsonc', '{"main":"index.js","assets":{"run_worker_first":["/api/*"]}}'],
  ['wrangler.toml', 'main = "index.js"\n[assets]\nrun_worker_first = ["/api/*"]\n'],
])(
  "takes the owner's route from the assets, in a %s with a byte order mark",
  async (path, text) => {
    write({
      [path]: `\uFEFF${text}`,
      'index.js': 'export default {};',
      'package.json': '\uFEFF{}',
    });
    apply();
    expect(plan()).toEqual({ changes: [], manual: [] });
    expect(read(path)).toMatch(/^\uFEFF[^\uFEFF]*"\/edgetcd\/\*",\s*"\/api\/\*"[^\uFEFF]*$/);
    expect(await variablesIn(join(directory, path))).toMatchObject(members.vars);
  },
);
