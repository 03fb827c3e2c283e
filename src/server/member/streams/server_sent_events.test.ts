import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { WatchResponseSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { serverSentEvents } from './server_sent_events.ts';

type Init = MessageInitShape<typeof WatchResponseSchema>;

const header = { revision: 50n };
const events = [{ kv: { modRevision: 7n } }, { kv: { modRevision: 9n } }];

function lines(response: Init, request = '{"create_request":{}}'): string[] {
  const frame = serverSentEvents(request).frame('{}', create(WatchResponseSchema, response));
  expect(frame.endsWith('\ndata: {}\n\n')).toBe(true);
  return frame.slice(0, -'\ndata: {}\n\n'.length).split('\n');
}

describe('the id of a server-sent event', () => {
  it('is the last revision sent', () => {
    expect(lines({ header, events })).toEqual(['id: 9']);
  });

  it('excludes an incomplete revision if another fragment follows', () => {
    expect(lines({ header, events, fragment: true })).toEqual(['id: 8']);
  });

  it('is the revision before the start of a new watch', () => {
    expect(lines({ header, created: true })).toEqual(['id: 50', 'event: created']);
    const past = '{"create_request":{"start_revision":"30"}}';
    expect(lines({ header, created: true }, past)).toEqual(['id: 29', 'event: created']);
  });

  it('is missing for a new watch that starts beyond the next revision', () => {
    const created = (start: number) => {
      const format = serverSentEvents(`{"create_request":{"start_revision":"${start}"}}`);
      return format.frame('{}', create(WatchResponseSchema, { header, created: true }));
    };
    expect(created(51)).toMatch(/^id: 50\n/);
    expect(created(52)).toMatch(/^event: created\n/);
  });

  it('is the current revision for a progress notification', () => {
    expect(lines({ header })).toEqual(['id: 50', 'event: progress']);
  });

  it('is the revision from which a page can resume after a compaction', () => {
    const response = { header, canceled: true, compactRevision: 40n };
    expect(lines(response)).toEqual(['id: 39', 'event: compacted']);
  });

  it('is missing for other cancellations', () => {
    const frame = serverSentEvents('{}').frame(
      '{}',
      create(WatchResponseSchema, { header, canceled: true, created: true }),
    );
    expect(frame).toBe('event: canceled\ndata: {}\n\n');
  });
});

describe('other text of the event stream', () => {
  const format = serverSentEvents('not a request');

  it('contains the retry delay and errors', () => {
    expect(format.preamble).toBe('retry: 1000\n\n');
    expect(format.error(EtcdError.of('noLeader'))).toMatch(
      /^event: error\ndata: \{"error":\{"grpc_code":14.*\}\}\n\n$/,
    );
  });

  it('is a comment for a heartbeat', () => {
    expect(format.blank).toBe(':\n\n');
  });
});
