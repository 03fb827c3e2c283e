import { setTimeout as sleep } from 'node:timers/promises';
import { create, toBinary } from '@bufbuild/protobuf';
import { PutRequestSchema } from '../../src/shared/api/gen/rpc_pb.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { intBetween, seededPrng } from '../../src/shared/lib/prng.ts';
import { Latencies } from '../latencies.ts';
import { type LoadSpec, sharesOf } from '../load.ts';
import { PreparedLoop, type Tally } from '../loop.ts';
import { GrpcConnection } from './grpc_connection.ts';
import { type GrpcRequest, prefixed, requestHeaders } from './grpc_socket.ts';

/** The message of the process at the end of its run. */
export interface GrpcResult {
  readonly requests: number;
  readonly errors: number;
  readonly elapsedMs: number;
  readonly counts: readonly number[];
}

const PREPARED = 2_000;

async function run(spec: LoadSpec): Promise<GrpcResult> {
  const tally: Tally = { requests: 0, errors: 0, latencies: new Latencies() };
  const connections = sharesOf(spec).flatMap((share, i) => {
    const url = new URL(share.url);
    const requests = preparedPuts(url, spec, i + 1);
    return Array.from(
      { length: share.connections },
      (_, j) => new GrpcConnection(url, new PreparedLoop(requests, j * 31, tally)),
    );
  });
  const startMs = performance.now();
  for (const connection of connections) connection.start();
  await sleep(spec.seconds * 1_000);
  const elapsedMs = performance.now() - startMs;
  for (const connection of connections) connection.stop();
  const { requests, errors, latencies } = tally;
  return { requests, errors, elapsedMs, counts: [...latencies.counts] };
}

/** The same keys and values as through the gateway. */
function preparedPuts(url: URL, { keys, valueBytes }: LoadSpec, seed: number): GrpcRequest[] {
  const headers = requestHeaders('/etcdserverpb.KV/Put', url.host);
  const prng = seededPrng(seed);
  const value = Buffer.from('x'.repeat(valueBytes));
  return Array.from({ length: PREPARED }, () => {
    const key = Buffer.from(`bench${String(intBetween(prng, 1, keys)).padStart(8, '0')}`);
    const message = toBinary(PutRequestSchema, create(PutRequestSchema, { key, value }));
    return { headers, message: prefixed(message) };
  });
}

const result = await run(JSON.parse(must(process.argv[2], 'what to run')) as LoadSpec);
process.send?.(result, () => process.exit(0));
