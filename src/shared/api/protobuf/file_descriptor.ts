import { createFileRegistry, type DescFile } from '@bufbuild/protobuf';
import type { FileDescriptorProto } from '@bufbuild/protobuf/wkt';
import { must } from '../../lib/assert.ts';

/**
 * Describes a generated file. The library's function of this name takes the descriptor in protobuf,
 * and decoding that by reflection would be a large part of an isolate's start. So the generator
 * decodes it, and passes plain JSON.
 */
export function fileDesc(json: string, imports: readonly DescFile[] = []): DescFile {
  const proto: FileDescriptorProto = {
    ...JSON.parse(json),
    $typeName: 'google.protobuf.FileDescriptorProto',
    dependency: imports.map((file) => file.proto.name),
  };
  const registry = createFileRegistry(proto, (name) => imports.find((f) => f.proto.name === name));
  return must(registry.getFile(proto.name), 'the registry has its own file');
}
