import { expect, it } from 'vitest';
import {
  freshnessHeaders,
  MAX_STALENESS,
  MIN_REVISION,
  provenanceHeaders,
  provenanceOf,
  READ,
} from './freshness.ts';
import { freshnessOf } from './freshness_headers.ts';
import { Action, ClientFrameWriter, decodeClientFrame } from './session/request.ts';
import { decodeServerFrame, ServerFrameWriter } from './session/response.ts';

const at = { clusterId: '18446744073709551615', revision: 7 };
const request = new Uint8Array(0);

it.each([
  { maxStalenessMs: 0, isLeased: false },
  { maxStalenessMs: 60_000, minRevision: at, isLeased: true },
])('headers and sessions carry the freshness %j', (freshness) => {
  expect(freshnessOf(new Headers(freshnessHeaders(freshness)))).toEqual(freshness);
  const writer = new ClientFrameWriter();
  writer.operation({ id: 1, method: 1, request, timeoutMs: 0, action: Action.send, freshness });
  expect(decodeClientFrame(writer.take()).sections[0]?.operations[0]?.freshness).toEqual(freshness);
});

it.each([0, 2_000])('headers and sessions carry a provenance with the lease %i', (readLeaseMs) => {
  const provenance = { ...at, ageMs: 0, source: 'replica', readLeaseMs } as const;
  expect(provenanceOf(new Headers(provenanceHeaders(provenance)))).toEqual(provenance);
  const writer = new ServerFrameWriter();
  writer.answer(1, request, false, provenance);
  expect(decodeServerFrame(writer.take()).answers[0]?.provenance).toEqual(provenance);
});

it.each([
  ...['', '-1', '1.5', '5s', '1e3', '60001', '1, 2'].map((text) => [MAX_STALENESS, text]),
  ...['', '7', 'ab.7', '1.', '1.-7', '01.7', '1.2.3'].map((text) => [MIN_REVISION, text]),
  [READ, 'stale'],
])('refuses %s: "%s"', (name, text) => {
  expect(() => freshnessOf(new Headers([[name, text]]))).toThrow(new RegExp(name, 'i'));
});
