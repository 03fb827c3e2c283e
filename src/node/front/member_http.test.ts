import { EventEmitter, once } from 'node:events';
import { connect } from 'node:net';
import { duplexPair } from 'node:stream';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { FakeMember } from '../../../test/support/node/fake_member.ts';
import { REQUEST_FORMS, statusesFor } from '../../../test/support/node/request_forms.ts';
import { must } from '../../shared/lib/assert.ts';
import { FixedEndpoints } from './endpoints.ts';
import type { FastPath } from './fast_http.ts';
import { MemberHttp } from './member_http.ts';
import { Port } from './port.ts';

let member: FakeMember;
let front: Port;
let port = 0;

beforeAll(async () => {
  member = await FakeMember.start();
  front = new Port(new MemberHttp(new FixedEndpoints([member.url]), null));
  port = await front.listen({ host: '127.0.0.1', port: 0 });
});

afterAll(async () => {
  front.close();
  await member.stop();
});

describe('a client port responds to', () => {
  it.each(REQUEST_FORMS)('$what', async (form) => {
    expect(await statusesFor(port, form)).toEqual(form.statuses);
  });

  const short = REQUEST_FORMS.filter(({ text }) => text.length < 1_000);
  it.each(short)('$what, byte by byte', async (form) => {
    expect(await statusesFor(port, form, 1)).toEqual(form.statuses);
  });

  it('lines that end with only a line feed', async () => {
    const text = 'GET /version HTTP/1.0\nX: y\n\n';
    const form = { what: '', text, statuses: [200], closes: true };
    expect(await statusesFor(port, form)).toEqual([200]);
    expect(await statusesFor(port, form, 1)).toEqual([200]);
  });

  it('a URL with non-ASCII characters', async () => {
    const text = 'GET /v2/keys/\xc3\xbc HTTP/1.0\r\n\r\n';
    await statusesFor(port, { what: '', text, statuses: [200], closes: true });
    expect(member.seen.at(-1)?.url).toBe('/v2/keys/%C3%BC');
  });

  it('such a URL on a used connection by closing it, so that the client repeats it', async () => {
    const client = connect(port, '127.0.0.1');
    client.write('GET /version HTTP/1.1\r\nHost: a\r\n\r\n');
    await once(client, 'data');
    const before = member.seen.length;
    client.write('GET /v2/keys/ü HTTP/1.1\r\nHost: a\r\n\r\n');
    expect([await text(client), member.seen.length]).toEqual(['', before]);
  });

  it('the start of a TLS handshake, without waiting for a head', async () => {
    const form = { what: '', text: '\x16\x03\x01\x02', statuses: [400], closes: true };
    expect(await statusesFor(port, form)).toEqual([400]);
  });
});

it.each(['1.1', '1.0'])(
  'gives the member the credential of an HTTP/%s connection',
  async (version) => {
    const [near, far] = duplexPair();
    front.accept(far, 'certified');
    near.write(`GET /v2/keys/a HTTP/${version}\r\nHost: a\r\n\r\n`);
    await once(near, 'data');
    expect(member.seen.at(-1)?.headers).toMatchObject({
      host: 'a',
      'x-edgetcd-certificate': 'certified',
    });
  },
);

it('serves the console between requests for the member, which never sees it', async () => {
  const [head, page] = [' HTTP/1.1\r\nHost: localhost\r\n', 'Accept: text/html\r\n'];
  const targets = ['/v2/keys/a', '/console', '/v2/keys/b', '/'];
  const text = targets.map((target) => `GET ${target}${head}${page}\r\n`).join('');
  const before = member.seen.length;
  const form = { what: '', text, statuses: [200, 307, 200, 307], closes: false };
  expect(await statusesFor(port, form)).toEqual(form.statuses);
  expect(member.seen.slice(before).map(({ url }) => url)).toEqual(['/v2/keys/a', '/v2/keys/b']);
});

it('responds to all requests of a client that has ended its side during a call', async () => {
  const calls = new EventEmitter();
  const pool: FastPath['pool'] = { whenAccepted: (_who, _lane, use) => calls.emit('call', use) };
  const http = new MemberHttp(new FixedEndpoints([member.url]), { pool, isLoopback: false });
  const own = new Port(http);
  onTestFinished(() => own.close());
  const accepted = vi.spyOn(http, 'take');
  const client = connect(await own.listen({ host: '127.0.0.1', port: 0 }), '127.0.0.1');
  const call = 'POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nContent-Length: 14\r\n\r\n{"key":"Zm9v"}';
  client.write(call);
  const [use] = await once(calls, 'call');
  // The port receives the last request and the end of the connection before the call goes on.
  const socket = accepted.mock.calls[0]?.[0];
  client.end('GET /v2/keys/a HTTP/1.0\r\n\r\n');
  await once(must(socket, 'the port has a connection'), 'end');
  use(null);
  expect((await text(client)).match(/HTTP\/1\.\d 200/g)).toHaveLength(2);
});

it.each([
  'POST /v3/watch',
  'POST /clusters/a/v3beta/election/observe',
  'POST /v3/lock/lock',
  'POST /v3electionpb.Election/Campaign',
  'GET /v2/keys/a?recursive=true&wait=True',
])('tells the member that the client of %s has closed its connection', async (target) => {
  const { answer } = member;
  onTestFinished(() => void Object.assign(member, { answer }));
  const client = connect(port, '127.0.0.1');
  client.write(`${target} HTTP/1.1\r\nHost: a\r\n\r\n`);
  await new Promise((closed) => {
    member.answer = (response) => {
      response.once('close', closed);
      client.end();
    };
  });
  expect(member.seen.at(-1)?.headers).toHaveProperty('x-edgetcd-front');
});
