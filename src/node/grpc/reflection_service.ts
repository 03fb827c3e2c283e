import {
  create,
  createRegistry,
  type DescFile,
  fromBinary,
  type MessageInitShape,
  toBinary,
} from '@bufbuild/protobuf';
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt';
import { Code, EtcdError } from '../../shared/api/errors/error.ts';
import { file_counter } from '../../shared/api/gen/counter_pb.ts';
import { file_election } from '../../shared/api/gen/election_pb.ts';
import { file_health } from '../../shared/api/gen/health_pb.ts';
import { file_history } from '../../shared/api/gen/history_pb.ts';
import { file_lock } from '../../shared/api/gen/lock_pb.ts';
import { file_presence } from '../../shared/api/gen/presence_pb.ts';
import { file_read_lease } from '../../shared/api/gen/read_lease_pb.ts';
import {
  file_reflection,
  type ServerReflectionRequest,
  ServerReflectionRequestSchema,
  ServerReflectionResponseSchema,
} from '../../shared/api/gen/reflection_pb.ts';
import { file_rpc } from '../../shared/api/gen/rpc_pb.ts';
import { GrpcClientStream } from './client_stream.ts';
import type { GrpcServer } from './grpc_server.ts';
import type { Service } from './server_call.ts';

type Answer = MessageInitShape<typeof ServerReflectionResponseSchema>['messageResponse'];

/** The files with the registered services. Clients can also request the files that they import. */
const FILES = [
  file_rpc,
  file_lock,
  file_election,
  file_history,
  file_presence,
  file_counter,
  file_read_lease,
  file_health,
  file_reflection,
];

/** Tools from before 2023 use the first name. The messages are the same. */
const NAMES = ['grpc.reflection.v1alpha.ServerReflection', 'grpc.reflection.v1.ServerReflection'];

/** gRPC's reflection service, so that tools such as grpcurl need no .proto files. */
export function addReflectionService(server: GrpcServer): void {
  const info: Service = (call) => {
    const client = new GrpcClientStream(call, () => undefined);
    return {
      message: (bytes) => client.send(answer(bytes)),
      finished: () => client.end(null),
      cancelled: () => client.cancelled(),
    };
  };
  for (const name of NAMES) server.register(`/${name}/ServerReflectionInfo`, info);
}

/** @throws EtcdError */
function answer(bytes: Uint8Array): Uint8Array {
  const originalRequest = decode(bytes);
  const messageResponse = answerTo(originalRequest);
  const fields = { validHost: originalRequest.host, originalRequest, messageResponse };
  return toBinary(
    ServerReflectionResponseSchema,
    create(
      ServerReflectionResponseSchema,
      fields as MessageInitShape<typeof ServerReflectionResponseSchema>,
    ),
  );
}

function decode(bytes: Uint8Array): ServerReflectionRequest {
  try {
    return fromBinary(ServerReflectionRequestSchema, bytes);
  } catch {
    throw new EtcdError(Code.internal, 'grpc: error unmarshalling request');
  }
}

function answerTo({ messageRequest }: ServerReflectionRequest): Answer {
  switch (messageRequest.case) {
    case 'listServices': {
      const served = FILES.flatMap(({ services }) => services.map(({ typeName }) => typeName));
      const service = [...served, NAMES[0] ?? ''].sort().map((name) => ({ name }));
      return { case: 'listServicesResponse', value: { service } };
    }
    case 'fileByFilename':
      return descriptorOf(fileNamed(messageRequest.value));
    case 'fileContainingSymbol':
      return descriptorOf(fileOf(messageRequest.value));
    default:
      return failure(Code.notFound, 'there are no extensions');
  }
}

/** Returns the file that declares a message, an enum, a service or a method. */
function fileOf(symbol: string): DescFile | undefined {
  const registry = createRegistry(...FILES.flatMap(withImports));
  const own = symbol.replace('grpc.reflection.v1alpha.', 'grpc.reflection.v1.');
  const dot = own.lastIndexOf('.');
  const service = registry.getService(own.slice(0, dot));
  const isMethod = service?.methods.some(({ name }) => name === own.slice(dot + 1)) === true;
  return registry.get(own)?.file ?? (isMethod ? service.file : undefined);
}

function fileNamed(path: string): DescFile | undefined {
  return FILES.flatMap(withImports).find(({ name }) => `${name}.proto` === path);
}

function descriptorOf(file: DescFile | undefined): Answer {
  if (file === undefined) return failure(Code.notFound, 'not found');
  // The parts of a descriptor are plain objects, which `create` turns into messages.
  const fileDescriptorProto = withImports(file).map(({ proto: { $typeName: _, ...parts } }) =>
    toBinary(FileDescriptorProtoSchema, create(FileDescriptorProtoSchema, parts)),
  );
  return { case: 'fileDescriptorResponse', value: { fileDescriptorProto } };
}

/** Returns the file and everything that it imports, directly or indirectly. */
function withImports(file: DescFile): DescFile[] {
  const files = new Set<DescFile>();
  const add = (each: DescFile): void => {
    if (files.has(each)) return;
    files.add(each);
    each.dependencies.forEach(add);
  };
  add(file);
  return [...files];
}

function failure(errorCode: number, errorMessage: string): Answer {
  return { case: 'errorResponse', value: { errorCode, errorMessage } };
}
