import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, expect, it, type TestContext } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { startWebConverter } from '../../src/node/grpc/web_converter.ts';
import { bundledDeployment } from '../support/deployment.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { runEdgetcd } from './edgetcd.ts';

// Each run of `doctor` in this process listens for Ctrl-C.
process.setMaxListeners(0);

const host = '127.0.0.1';
const password = 'the-password-of-root';
const deployment = await bundledDeployment('edgetcd');
const { ALLOW_NONE_AUTHENTICATION: _, ...closed } = deployment.bindings;
const bindings = { ...closed, ETCD_ROOT_PASSWORD: password, EDGETCD_CLUSTERS: 'on' };
const compatibilityFlags = ['request_signal_passthrough'];
const miniflare = launchMiniflare({ workers: [{ ...deployment, bindings, compatibilityFlags }] });
afterAll(() => miniflare.dispose());
const worker = await miniflare.ready;
const auth = { username: 'root', password };
const etcd = new Etcd({ endpoints: [worker.origin], auth, timeoutMs: 30_000 });
await etcd.put('mine', '1');

/** What the way to the Worker does wrong with a call of gRPC. */
interface Fault {
  /** @returns true if it has responded itself */
  refuses?(from: IncomingMessage, to: ServerResponse): unknown;
  sends?(from: IncomingMessage, to: ReturnType<typeof request>): void;
  responds?(from: IncomingMessage, to: ServerResponse, path: string): void;
  hidesCancel?: boolean;
}

/** The URL of a converter, with this fault between it and the Worker. */
async function edgeWith({ onTestFinished }: TestContext, fault: Fault): Promise<string> {
  const between = createServer((from, to) => {
    const own = from.headers['content-type']?.includes('grpc') ? fault : {};
    if (own.refuses?.(from, to) === true) return;
    const { method, url: path = '', headers } = from;
    const call = request({ host, port: worker.port, method, path, headers, agent: false });
    const cancel = () => call.socket?.readyState === 'open' && call.socket.resetAndDestroy();
    if (own.hidesCancel) onTestFinished(() => void cancel());
    else to.on('close', () => to.writableFinished || cancel());
    call
      .on('error', () => undefined)
      .on('response', (response) => {
        to.writeHead(response.statusCode ?? 0, response.headers);
        response.on('error', () => undefined);
        if (own.responds) own.responds(response, to, path);
        else response.pipe(to);
      });
    if (own.sends) own.sends(from, call);
    else from.pipe(call);
  });
  await once(between.listen(0, host), 'listening');
  const address = { host, port: (between.address() as AddressInfo).port };
  const converter = await startWebConverter({ host, port: 0 }, () => address);
  onTestFinished(() => {
    converter.close();
    between.close().closeAllConnections();
  });
  return `http://${host}:${converter.port}`;
}

/** The exit code, and the lines about gRPC. */
async function doctor(url: string, ...flags: string[]) {
  const args = ['doctor', '--grpc', '--silence=500ms', `--user=root:${password}`, ...flags];
  const { code, output, errors } = await runEdgetcd(url, args);
  const lines = output.split('\n').filter((line) => /^(FAIL|\w+ +gRPC)/.test(line));
  return { code, lines, failures: lines.filter((line) => line.startsWith('FAIL')), errors };
}

it.for(['default', 'named'])('passes behind the converter: a %s cluster', async (kind, context) => {
  const flags = kind === 'named' ? ['--cluster=room'] : [];
  if (kind === 'named') await etcd.clusters.create('room');
  const { code, lines } = await doctor(await edgeWith(context, {}), ...flags);
  const parts = ['is healthy', 'code and text', 'full duplex', 'of silence', 'a cancel reaches'];
  expect(lines).toEqual(parts.map((part) => expect.stringMatching(`^ok .*${part}`)));
  expect(code).toBe(0);
});

/** Ends a watch stream so, after it has answered both requests. */
const afterTwoResponses = (end: (to: ServerResponse) => void): Fault => ({
  responds(from, to, path) {
    if (!path.endsWith('/Watch')) return void from.pipe(to);
    let count = 0;
    from.on('data', (chunk: Buffer) => {
      if (count >= 2) return;
      // A prefix may arrive alone.
      const isLast = chunk.length > 5 && ++count === 2;
      to.write(chunk, () => isLast && end(to));
    });
  },
});
const UNKNOWN = Buffer.from('\x80\0\0\0\x0fgrpc-status:2\r\n', 'latin1');

const FAULTS: Readonly<Record<string, readonly [Fault, RegExp]>> = {
  'a zone without gRPC': [
    { refuses: (_, to) => !!to.writeHead(403, { 'content-type': 'text/html' }).end('<html>') },
    /HTTP status 403 .*gRPC is probably turned off in the zone/,
  ],
  'a request that waits for its end': [
    {
      sends: (from, to) =>
        from.toArray().then(
          (parts) => to.end(Buffer.concat(parts)),
          () => {},
        ),
    },
    /a watch does not begin .*no full duplex.*grpc-proxy/,
  ],
  'a request that ends when its response begins': [
    { sends: (from, to) => from.pipe(to).on('response', () => from.unpipe(to) && to.end()) },
    /a second watch .* does not begin.*no full duplex/,
  ],
  'escaped colons': [
    {
      responds(from, to) {
        from.on('end', () => to.end());
        from.on('data', (chunk: Buffer) => {
          const text = chunk.toString('latin1');
          to.write(text.replace('mvcc: required', 'mvcc%3A requir'), 'latin1');
        });
      },
    },
    /arrives as "etcdserver: mvcc%3A.*changes the trailers/,
  ],
  'lost metadata': [
    { refuses: ({ url, headers }) => void (url?.endsWith('/Range') && delete headers['token']) },
    /user name is empty.*drops the metadata/,
  ],
  'a hidden cancel': [
    { hidesCancel: true },
    /does not reach the member.*request_signal_passthrough/,
  ],
  'an idle stream that gets lost': [afterTwoResponses(() => {}), /no event .* idle streams/],
  'an idle stream that ends with Unknown': [
    afterTwoResponses((to) => to.end(UNKNOWN)),
    /with code 2: .*idle streams, and etcd's clients do not resume/,
  ],
};

it.concurrent.for(Object.entries(FAULTS))('names %s', async ([, [fault, words]], context) => {
  const { code, failures } = await doctor(await edgeWith(context, fault));
  context.expect(failures).toEqual([expect.stringMatching(words)]);
  context.expect(code).toBe(1);
});

it('only notes an idle stream that is reset, because clients resume', async (context) => {
  const { code, lines } = await doctor(
    await edgeWith(
      context,
      afterTwoResponses((to) => to.destroy()),
    ),
  );
  expect(lines).toContainEqual(expect.stringMatching(/^note .*a reset .*clients resume/));
  expect(code).toBe(0);
});

it('says where gRPC is served, at a port without HTTP/2 and at one that is closed', async () => {
  const words = expect.stringMatching(/^FAIL {2}gRPC at .*HTTP\/2.*workers\.dev.*dev --grpc-port/);
  expect(await doctor(worker.origin)).toMatchObject({ code: 1, failures: [words] });
  const server = createServer();
  await once(server.listen(0, host), 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  expect((await doctor(`https://${host}:${port}`, '--command-timeout=1s')).failures).toContainEqual(
    words,
  );
});

it('has left no key and no lease', async () => {
  expect(await etcd.getAll().keys()).toEqual(['mine']);
  expect((await etcd.call('/v3/lease/leases', {})).leases).toEqual([]);
});
