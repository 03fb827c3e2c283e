import { Code } from '../api/errors/error.ts';
import { METHODS, type Method, type MethodKind, methodOf } from '../api/methods.ts';
import { CALL_SECONDS } from './buckets.ts';
import { Counter, type Histogram } from './metric.ts';
import type { Registry } from './registry.ts';

/** The codes as grpc-go spells them in its metrics. */
const CODE_NAMES: Readonly<Record<Code, string>> = {
  [Code.ok]: 'OK',
  [Code.canceled]: 'Canceled',
  [Code.unknown]: 'Unknown',
  [Code.invalidArgument]: 'InvalidArgument',
  [Code.deadlineExceeded]: 'DeadlineExceeded',
  [Code.notFound]: 'NotFound',
  [Code.alreadyExists]: 'AlreadyExists',
  [Code.permissionDenied]: 'PermissionDenied',
  [Code.resourceExhausted]: 'ResourceExhausted',
  [Code.failedPrecondition]: 'FailedPrecondition',
  [Code.aborted]: 'Aborted',
  [Code.outOfRange]: 'OutOfRange',
  [Code.unimplemented]: 'Unimplemented',
  [Code.internal]: 'Internal',
  [Code.unavailable]: 'Unavailable',
  [Code.dataLoss]: 'DataLoss',
  [Code.unauthenticated]: 'Unauthenticated',
};

/** The values of the label grpc_type, as grpc-go spells them. */
const KIND_NAMES: Readonly<Record<MethodKind, string>> = {
  unary: 'unary',
  server_streaming: 'server_stream',
  bidi_streaming: 'bidi_stream',
};

const LABELS = ['grpc_service', 'grpc_method', 'grpc_type'] as const;

/** The label grpc_code of grpc_server_handled_total. */
export function codeName(code: Code): string {
  return CODE_NAMES[code];
}

/** The series of one method. */
class MethodCalls {
  readonly started = new Counter();
  /** Shared by all methods of its kind. */
  readonly requests: Counter;
  /** Codes that no call had are missing. */
  readonly handled = new Map<Code, Counter>();
  /** Null if the duration of the method is not measured. */
  seconds: Histogram | null = null;

  constructor(requests: Counter) {
    this.requests = requests;
  }
}

/**
 * Metrics of clients' calls under the names of go-grpc-prometheus: unary calls, streams and errors.
 * As in etcd, every series exists from the start, at zero: a rate ignores the first value of a
 * series. There are a thousand of them, so a member stores only those that it has counted.
 */
export class CallMetrics {
  readonly #byPath = new Map<string, MethodCalls>();
  readonly #registry: Registry;
  readonly #requests: Record<'unary' | 'stream', Counter>;

  constructor(registry: Registry) {
    this.#registry = registry;
    const zero = new Counter();
    registry.series('grpc_server_started_total', 'Calls begun.', 'counter', (name) =>
      seriesOf((path, labels) => (this.#byPath.get(path)?.started ?? zero).render(name, labels)),
    );
    registry.series('grpc_server_handled_total', 'Calls ended, by code.', 'counter', (name) =>
      seriesOf((path, labels) => {
        const handled = this.#byPath.get(path)?.handled;
        const texts = Object.values(Code).map((code) =>
          (handled?.get(code) ?? zero).render(name, `${labels},grpc_code="${codeName(code)}"`),
        );
        return texts.join('');
      }),
    );
    const requests = registry.counters(
      'etcd_server_client_requests_total',
      'Requests by kind; clients of the gateway do not send their version.',
      ['type', 'client_api_version'],
    );
    this.#requests = {
      unary: requests.with('unary', 'unknown'),
      stream: requests.with('stream', 'unknown'),
    };
  }

  /** ETCD_METRICS=extensive: measures the duration of all calls. */
  measureSeconds(): void {
    const seconds = this.#registry.histograms(
      'grpc_server_handling_seconds',
      'How long calls took.',
      LABELS,
      CALL_SECONDS,
    );
    for (const { path, service, name, kind } of METHODS) {
      this.measureInto(path, seconds.with(service, name, KIND_NAMES[kind]));
    }
  }

  /** Records the duration of a method in that histogram, unless another one records it. */
  measureInto(path: string, seconds: Histogram): void {
    const calls = this.#callsOf(path);
    if (calls && calls.seconds === null) calls.seconds = seconds;
  }

  started(path: string): void {
    const calls = this.#callsOf(path);
    calls?.started.inc();
    calls?.requests.inc();
  }

  handled(path: string, code: Code, seconds: number): void {
    const calls = this.#callsOf(path);
    if (calls === undefined) return;
    let counter = calls.handled.get(code);
    if (counter === undefined) {
      counter = new Counter();
      calls.handled.set(code, counter);
    }
    counter.inc();
    calls.seconds?.observe(seconds);
  }

  /** The number of successful calls of the method. */
  succeeded(path: string): number {
    return this.#byPath.get(path)?.handled.get(Code.ok)?.value ?? 0;
  }

  #callsOf(path: string): MethodCalls | undefined {
    return this.#byPath.get(path) ?? this.#create(path);
  }

  #create(path: string): MethodCalls | undefined {
    const method = methodOf(path);
    if (method === undefined) return undefined;
    const calls = new MethodCalls(this.#requests[method.kind === 'unary' ? 'unary' : 'stream']);
    // A method may have several paths.
    for (const { path: alias } of METHODS.filter((other) => labelsOf(other) === labelsOf(method))) {
      this.#byPath.set(alias, calls);
    }
    return calls;
  }
}

function labelsOf({ service, name, kind }: Method): string {
  return `grpc_service="${service}",grpc_method="${name}",grpc_type="${KIND_NAMES[kind]}"`;
}

/** Renders the series of each method once. */
function seriesOf(render: (path: string, labels: string) => string): string {
  const paths = new Map(METHODS.map((method) => [labelsOf(method), method.path]));
  return [...paths].map(([labels, path]) => render(path, labels)).join('');
}
