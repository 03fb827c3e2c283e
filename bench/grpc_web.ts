import { Agent } from 'node:http';
import { create, toBinary } from '@bufbuild/protobuf';
import { PutRequestSchema } from '../src/shared/api/gen/rpc_pb.ts';
import { must } from '../src/shared/lib/assert.ts';
import { utf8 } from '../src/shared/lib/bytes.ts';
import { framed, GRPC_WEB } from '../test/support/gateway/grpc_web.ts';
import { microsecondsOf, takeTurns } from './cpu_turns.ts';
import { startWorker } from './deployed/one_worker.ts';
import { rateOf, send } from './once/once.ts';
import { putPath } from './requests.ts';
import { renderRows } from './table.ts';

const KEYS = Array.from({ length: 1_000 }, (_, i) => `key/${i}`);
const VALUE = 'x'.repeat(256);

const BY_JSON = KEYS.map((key) => ({
  path: putPath,
  body: JSON.stringify({ key: btoa(key), value: btoa(VALUE) }),
}));

/** Like a call of gRPC, these declare no length. */
const BY_GRPC_WEB = KEYS.map((key) => {
  const request = create(PutRequestSchema, { key: utf8(key), value: utf8(VALUE) });
  return {
    path: '/etcdserverpb.KV/Put',
    headers: { ...GRPC_WEB, 'transfer-encoding': 'chunked' },
    body: framed(toBinary(PutRequestSchema, request)),
  };
});

/** Compares the CPU time of a put by gRPC-Web with that of a put by JSON, at three members. */
export async function measureGrpcWeb(
  seconds: number,
  against: string | null,
  signal: AbortSignal,
): Promise<string> {
  const rows = [['CPU time of a put, µs', 'JSON', 'gRPC-Web', 'ratio']];
  for (const checkout of against === null ? [undefined] : [undefined, against]) {
    const system = await startWorker(3, signal, checkout);
    const agent = new Agent({ keepAlive: true });
    try {
      const url = new URL(must(system.members[0], 'a cluster has a member').url);
      let count = 0;
      const turns = [BY_JSON, BY_GRPC_WEB].map((puts) => {
        const put = () => send(url, agent, must(puts[count++ % puts.length], 'a put'));
        return () => microsecondsOf(system, put, rateOf);
      });
      rows.push([checkout ?? 'this checkout', ...(await takeTurns(turns, seconds, signal))]);
      // gRPC-Web has the status 200 also for a failure.
      const written = (await revisionAt(url)) - 1;
      if (written < count) throw new Error(`only ${written} of ${count} puts have succeeded`);
    } finally {
      agent.destroy();
      await system.stop();
    }
  }
  return renderRows(rows);
}

async function revisionAt(url: URL): Promise<number> {
  const init = { method: 'POST', body: '{"key":"AA=="}' };
  const response = await fetch(new URL('/v3/kv/range', url), init);
  return Number(((await response.json()) as { header: { revision: string } }).header.revision);
}
