import { create, type MessageShape } from '@bufbuild/protobuf';
import { ActiveTime } from '../../../src/server/member/platform/active_time.ts';
import type { Schedule } from '../../../src/server/member/platform/timers.ts';
import {
  type ResponseSink,
  type StreamRoute,
  stream,
} from '../../../src/server/member/requests/service.ts';
import {
  Dispatcher,
  type Host,
  type Unavailable,
} from '../../../src/server/member/rpc/dispatch.ts';
import { routesOf } from '../../../src/server/member/rpc/routes.ts';
import type { MemberConfig } from '../../../src/server/settings/member_config.ts';
import type { CallContext } from '../../../src/shared/api/call.ts';
import type { Code, EtcdError } from '../../../src/shared/api/errors/error.ts';
import {
  Election,
  type LeaderRequestSchema,
  LeaderResponseSchema,
} from '../../../src/shared/api/gen/election_pb.ts';
import {
  Watch,
  type WatchRequestSchema,
  WatchResponseSchema,
} from '../../../src/shared/api/gen/rpc_pb.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { FakeMember } from './fake_member.ts';

type WatchSink = ResponseSink<typeof WatchResponseSchema>;

/**
 * Services for tests of the code around them: a watch that records its requests, and an observation
 * that responds to each request.
 */
export class FakeService {
  readonly record: string[] = [];
  readonly sinks: WatchSink[] = [];
  /** Called when a session is opened, or receives a request. */
  onOpen: (sink: WatchSink) => void = () => {};
  onReceive: (request: MessageShape<typeof WatchRequestSchema>) => void = () => {};
  saved: unknown = null;

  get sink(): WatchSink {
    return must(this.sinks.at(-1), 'a stream was opened');
  }

  send(watchId: bigint): void {
    this.sink.send(create(WatchResponseSchema, { watchId }));
  }

  readonly watch: StreamRoute = stream(
    Watch.method.watch,
    (sink, context) => this.#session(sink, `open ${context.token}`),
    (saved, sink) => this.#session(sink, `resume ${JSON.stringify(saved)}`),
  );

  readonly observe: StreamRoute = stream(Election.method.observe, (sink) => ({
    receive: ({ name }: MessageShape<typeof LeaderRequestSchema>) => {
      this.record.push(`receive ${name.length}`);
      sink.send(create(LeaderResponseSchema));
    },
    halfClosed: () => void this.record.push('halfClosed'),
    closed: () => void this.record.push('closed'),
  }));

  #session(sink: WatchSink, how: string) {
    this.record.push(how);
    this.sinks.push(sink);
    this.onOpen(sink);
    return {
      receive: (request: MessageShape<typeof WatchRequestSchema>) => {
        this.record.push(`receive ${request.requestUnion.case}`);
        this.onReceive(request);
      },
      halfClosed: () => void this.record.push('halfClosed'),
      closed: () => void this.record.push('closed'),
      save: () => this.saved,
    };
  }
}

/** A member with those services, for tests. */
export class StreamingMember extends FakeMember implements Host {
  readonly service = new FakeService();
  readonly calls: string[] = [];
  readonly streamRoutes = new Map(
    [this.service.watch, this.service.observe].map(
      (route) => [`${route.method.parent.typeName}/${route.method.name}`, route] as const,
    ),
  );
  readonly meter = {
    started: (path: string) => {
      this.calls.push(`started ${path}`);
      return this.environment.nowMs();
    },
    streamStarted: (path: string) => this.meter.started(path),
    handled: (path: string, code: Code) => void this.calls.push(`handled ${path} ${code}`),
    received: () => {},
    sent: () => {},
  };
  readonly active = new ActiveTime(() => this.environment.nowMs());
  readonly routes = routesOf(this);
  unavailable: Unavailable | null = null;
  readonly dispatcher = new Dispatcher(this, this);

  constructor(config: Partial<MemberConfig> = {}) {
    super({ electionTimeoutMs: 1_000, ...config });
  }

  unexpected(_path: string, error: unknown): EtcdError {
    throw error;
  }
}

/** Timers on the test's clock, real or fake. */
export const schedule: Schedule = (callback, ms) => {
  const handle = setTimeout(callback, ms);
  return () => clearTimeout(handle);
};

export const ANYBODY: CallContext = { token: null, timeoutMs: null, requireLeader: false };
