#!/usr/bin/env node
// Generates src/shared/api/gen from proto/. With --check it writes nothing and fails if the files
// in the repository differ.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { fromBinary } from '@bufbuild/protobuf';
import { protoCamelCase } from '@bufbuild/protobuf/reflect';
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt';

const root = fileURLToPath(new URL('../../', import.meta.url));
const protoDir = join(root, 'proto');
const generatedDir = join(root, 'src', 'shared', 'api', 'gen');
const plugin = join(root, 'node_modules', '.bin', 'protoc-gen-es');

function generate(outDir) {
  const protos = readdirSync(protoDir).filter((name) => name.endsWith('.proto'));
  const { error, status } = spawnSync(
    'protoc',
    [
      `--plugin=protoc-gen-es=${plugin}`,
      `--proto_path=${protoDir}`,
      `--es_out=${outDir}`,
      '--es_opt=target=ts,import_extension=ts',
      ...protos,
    ],
    { stdio: 'inherit' },
  );
  if (error?.code === 'ENOENT') {
    fail('protoc is not on the PATH: install protobuf-compiler (apt) or protobuf (brew)');
  }
  if (error) fail(error.message);
  if (status !== 0) fail(`protoc ended with status ${status}`);
  for (const name of readdirSync(outDir)) if (name.endsWith('_pb.ts')) adapt(join(outDir, name));
  // They read the generated files in the repository, which --check compares as well.
  for (const name of ['outlines', 'messages']) {
    const args = ['--import', 'tsx', join(root, 'src', 'build', `generate_${name}.mjs`), outDir];
    const made = spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' });
    if (made.status !== 0) fail(`${name}.ts could not be generated`);
  }
}

/** Makes a generated file use text_encoding.ts and file_descriptor.ts, which give the reasons. */
function adapt(path) {
  const imports =
    'import "../protobuf/text_encoding.ts";\n' +
    'import { fileDesc } from "../protobuf/file_descriptor.ts";\n';
  const source = readFileSync(path, 'utf8')
    .replace(/^(import \{.*)fileDesc, /m, '$1')
    .replace(/^import /m, `${imports}import `)
    .replace(/fileDesc\("(.*?)"/, (_, base64) => `fileDesc('${descriptorJson(base64)}'`);
  writeFileSync(path, source);
}

/** The library's registry never reads these lists, so the JSON omits empty ones. */
const UNREAD = /^(reserved|extensionRange|\w+Dependency)/;

function descriptorJson(base64) {
  const file = fromBinary(FileDescriptorProtoSchema, Buffer.from(base64, 'base64'));
  return JSON.stringify(file, (name, value) => {
    if (name === '$typeName' || (UNREAD.test(name) && value.length === 0)) return undefined;
    if (value.$typeName !== 'google.protobuf.FieldDescriptorProto') return value;
    return { jsonName: protoCamelCase(value.name), ...value };
  });
}

function check() {
  const freshDir = mkdtempSync(join(tmpdir(), 'edgetcd-proto-'));
  try {
    generate(freshDir);
    const names = new Set([...readdirSync(freshDir), ...readdirSync(generatedDir)]);
    const stale = [...names].filter((name) => read(freshDir, name) !== read(generatedDir, name));
    if (stale.length > 0) {
      fail(`out of date with proto/: ${stale.join(', ')}; run node src/build/generate.mjs`);
    }
  } finally {
    rmSync(freshDir, { recursive: true });
  }
}

function read(dir, name) {
  try {
    return readFileSync(join(dir, name), 'utf8');
  } catch {
    return undefined;
  }
}

/** Sets the exit status and unwinds, so that the scratch directory is removed. */
function fail(message) {
  throw new Error(message);
}

try {
  if (process.argv.includes('--check')) check();
  else generate(generatedDir);
} catch (error) {
  console.error(`generate: ${error.message}`);
  process.exitCode = 1;
}
