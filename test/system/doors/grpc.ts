import { create, type DescMethod, fromBinary, type Message, toBinary } from '@bufbuild/protobuf';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { freshnessHeaders, provenanceOf } from '../../../src/shared/api/freshness.ts';
import { Watch, type WatchResponse } from '../../../src/shared/api/gen/rpc_pb.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { tlsOptionsFor } from '../tls.ts';
import { CallError, type Door, type Target, type WatchTransport } from './door.ts';

export function grpcDoor(target: Target): Door {
  const client = connect(target);
  return {
    call: (method, request, timeoutMs) =>
      new Promise((resolve, reject) => {
        const options = { deadline: Date.now() + timeoutMs };
        const metadata = metadataOf(target, false);
        const call = client.makeUnaryRequest(
          ...codecOf(method),
          request,
          metadata,
          options,
          (error, response) =>
            error === null
              ? resolve(must(response, 'a call without an error has a response'))
              : reject(new CallError(error.code, error.details)),
        );
        call.on('metadata', (stated) => {
          target.onProvenance?.(provenanceOf({ get: (name) => stated.get(name)[0]?.toString() }));
        });
      }),
    close: () => client.close(),
  };
}

export const watchByGrpc: WatchTransport = async function* (target, options) {
  const { request, requireLeader, signal } = options;
  const { watch } = Watch.method;
  const client = connect(target);
  const stream = client.makeBidiStreamRequest(...codecOf(watch), metadataOf(target, requireLeader));
  const cancel = () => stream.cancel();
  stream.on('error', () => {});
  signal.addEventListener('abort', cancel);
  try {
    stream.write(create(watch.input, { requestUnion: { case: 'createRequest', value: request } }));
    yield* stream as AsyncIterable<WatchResponse>;
  } finally {
    signal.removeEventListener('abort', cancel);
    cancel();
    client.close();
  }
};

export function connect({ grpc, url }: Target): Client {
  const { ca, key, cert } = tlsOptionsFor(url);
  const channel = ca ? credentials.createSsl(ca, key, cert) : credentials.createInsecure();
  return new Client(must(grpc, 'the run has gRPC'), channel, {
    // Node does not send an address as the name of the server.
    'grpc.ssl_target_name_override': 'localhost',
    'grpc.max_receive_message_length': -1,
    'grpc.use_local_subchannel_pool': 1,
    'grpc.max_reconnect_backoff_ms': 1_000,
    'grpc.enable_http_proxy': 0,
  });
}

function codecOf({ parent, name, input, output }: DescMethod) {
  return [
    `/${parent.typeName}/${name}`,
    (request: Message) => Buffer.from(toBinary(input, request)),
    (bytes: Buffer) => fromBinary(output, bytes),
  ] as const;
}

export function metadataOf(
  { token, cluster, freshness = {} }: Target,
  requireLeader: boolean,
): Metadata {
  const metadata = new Metadata();
  if (token !== null) metadata.set('token', token);
  if (cluster !== null) metadata.set('edgetcd-cluster', cluster);
  if (requireLeader) metadata.set('hasleader', 'true');
  for (const [name, value] of Object.entries(freshnessHeaders(freshness)))
    metadata.set(name, value);
  return metadata;
}
