import { expect, it, vi } from 'vitest';
import { FRONT_HEADER } from '../../../shared/api/member_port.ts';
import { settingsOf } from '../options/gateway_config.ts';
import { idlePolicy } from './heartbeats.ts';

const EARLIER = '{"create_request":{"key":"YQ==","progress_notify":true,"fragment":true}}';
const asks = (value: boolean) => ({ accept: `application/json; heartbeats=${value}` });

it.each([
  ['a client of etcd', 'probe', {}, '{}', 'false'],
  ['one behind the front', 'nothing', { [FRONT_HEADER]: '1' }, '{}', 'false'],
  ['one that asks', 'heartbeats', { ...asks(true), [FRONT_HEADER]: '1' }, '{}', 'false'],
  ['our earlier client', 'heartbeats', {}, EARLIER, 'false'],
  ['another with its options', 'probe', { 'content-type': 'application/json' }, EARLIER, 'false'],
  ['any, with the variable', 'heartbeats', {}, '{}', 'true'],
  ['one that declines', 'probe', asks(false), '{}', 'true'],
])('the idle stream of %s gets: %s', (_, expected, headers, body, variable) => {
  const request = new Request('http://a/v3/watch', { method: 'POST', headers, body });
  const settings = settingsOf({ EDGETCD_STREAM_HEARTBEATS: variable });
  expect(idlePolicy(request, settings, body).whenIdle ?? 'heartbeats').toBe(expected);
});

it.each([
  ['our earlier client', 'heartbeats', '{}'],
  ['one without a content type', 'probe', Uint8Array.of(123, 125)],
])('an election that %s observes gets: %s', (_, expected, body) => {
  const request = new Request('http://a/clusters/b/v3/election/observe', { method: 'POST', body });
  expect(idlePolicy(request, settingsOf({}), '{}').whenIdle ?? 'heartbeats').toBe(expected);
});

it.each([
  ['nothing', { 'cf-ray': '1' }, true, ''],
  ['probe', { 'cf-ray': '1' }, false, ''],
  ['probe', {}, true, ''],
  ['probe', { 'cf-ray': '1' }, true, 'true'],
  ['probe', { [FRONT_HEADER]: '1' }, true, 'true'],
  ['nothing', {}, true, 'false'],
])(
  'it gets %s with %j, passthrough %s and the variable "%s"',
  (expected, headers, passes, variable) => {
    const compatibilityFlags = { enable_request_signal: true, request_signal_passthrough: passes };
    vi.stubGlobal('Cloudflare', { compatibilityFlags });
    const request = new Request('http://a/v3/watch', { method: 'POST', headers, body: '{}' });
    const settings = settingsOf({ EDGETCD_STREAM_PROBES: variable });
    expect(idlePolicy(request, settings, '{}').whenIdle).toBe(expected);
  },
);
