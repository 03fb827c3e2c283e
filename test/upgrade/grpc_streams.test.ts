import { expect, it } from 'vitest';
import { Election } from '../../src/shared/api/gen/election_pb.ts';
import { KV, Lease, Watch } from '../../src/shared/api/gen/rpc_pb.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { grpcWebClient } from '../support/gateway/grpc_web.ts';
import { releaseOf, Site } from '../support/testing/site.ts';
import { withPrevious } from './release.ts';

/** The last release without streams by gRPC-Web. Its members save no keepalives or observers. */
const earlier = await withPrevious(releaseOf, 'f9cd8e7');
const current = await releaseOf();
const key = utf8('a');
const CREATE = { requestUnion: { case: 'createRequest', value: { key } } } as const;
const HIBERNATION_MS = 60_000;

/** Opens each stream that can be idle at these members, behind today's gateway. */
async function streamsAt(site: Site, members: typeof current) {
  site.deploy(members);
  const open = grpcWebClient(site.binding);
  const put = () => site.hurry(open(KV.method.put).write({ key }).end().next());
  const { ID } = await site.hurry(open(Lease.method.leaseGrant).write({ TTL: 600n }).end().next());
  const watch = open(Watch.method.watch).write(CREATE);
  const keepAlive = open(Lease.method.leaseKeepAlive).write({ ID });
  const observe = open(Election.method.observe).write({ name: key }).end();
  await site.hurry(open(Election.method.campaign).write({ name: key, lease: ID }).end().next());
  expect(
    await site.hurry(Promise.all([watch.next(), keepAlive.next(), observe.next()])),
  ).toMatchObject([{ created: true }, { TTL: 600n }, { kv: { lease: ID } }]);
  await site.clock.advance(HIBERNATION_MS);
  return { open, put, ID, watch, keepAlive, observe };
}

it.each([
  ['members of that release', earlier, earlier],
  ['a rollback to it', current, earlier],
  ['an upgrade from it', earlier, current],
])('a watch outlasts a hibernation with %s, and the others resume', async (_, before, after) => {
  await using site = new Site(current, 3);
  const { open, put, ID, watch, keepAlive, observe } = await streamsAt(site, before);
  site.deploy(after, {}, []);
  for (const name of ['m1', 'm2', 'm3']) site.object(name).hibernate();
  const { header } = await put();
  const { events } = await site.hurry(watch.next());
  expect(events).toMatchObject([{ kv: { modRevision: header?.revision } }]);
  expect(await site.hurry(keepAlive.write({ ID }).status())).toMatch(/^14 /);
  expect(await site.hurry(observe.status())).toMatch(/^14 /);
  const again = open(Lease.method.leaseKeepAlive).write({ ID });
  expect(await site.hurry(again.next())).toMatchObject({ TTL: 600n });
  const range = open(KV.method.rangeStream).write({ key }).end();
  expect(await site.hurry(range.next())).toMatchObject({ rangeResponse: { count: 1n } });
});
