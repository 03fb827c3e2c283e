import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { Code, EtcdError } from '../../shared/api/errors/error.ts';
import {
  HealthCheckRequestSchema,
  HealthCheckResponseSchema,
  HealthCheckResponse_ServingStatus as Status,
} from '../../shared/api/gen/health_pb.ts';
import { HEALTH_CHECK_PATH, isKnownService } from '../../shared/api/grpc_health.ts';
import type { GrpcServer } from './grpc_server.ts';
import type { ServerCall, Service } from './server_call.ts';

/** How often a watch checks whether the status has changed. */
const WATCH_MS = 1_000;

const encode = (status: Status): Uint8Array =>
  toBinary(HealthCheckResponseSchema, create(HealthCheckResponseSchema, { status }));

/** gRPC's standard health service: it reports whether the proxy can reach a healthy endpoint. */
export function addHealthService(server: GrpcServer, isHealthy: () => Promise<boolean>): void {
  const statusOf = async (service: string): Promise<Status> => {
    if (!isKnownService(service)) return Status.SERVICE_UNKNOWN;
    return (await isHealthy()) ? Status.SERVING : Status.NOT_SERVING;
  };
  server.register(HEALTH_CHECK_PATH, checking(statusOf));
  server.register('/grpc.health.v1.Health/Watch', watching(statusOf));
}

type StatusOf = (service: string) => Promise<Status>;

function checking(statusOf: StatusOf): Service {
  return (call) => ({
    message: (bytes) => {
      void statusOf(serviceIn(bytes)).then((status) => {
        if (status !== Status.SERVICE_UNKNOWN) call.answer(encode(status));
        else call.end(new EtcdError(Code.notFound, 'unknown service'));
      });
    },
    finished: () => undefined,
    cancelled: () => undefined,
  });
}

function watching(statusOf: StatusOf): Service {
  return (call) => {
    let stop = (): void => undefined;
    return {
      message: (bytes) => {
        stop();
        stop = watchStatus(call, statusOf, serviceIn(bytes));
      },
      finished: () => undefined,
      cancelled: () => stop(),
      stopping: () => {
        stop();
        call.end(EtcdError.of('stopped'));
      },
    };
  };
}

/** @returns a function that ends the watch */
function watchStatus(call: ServerCall, statusOf: StatusOf, service: string): () => void {
  let last: Status | null = null;
  let timer: NodeJS.Timeout | undefined;
  let over = false;
  const check = async (): Promise<void> => {
    const status = await statusOf(service);
    if (over) return;
    if (status !== last) call.send([encode(status)], () => undefined);
    last = status;
    timer = setTimeout(() => void check(), WATCH_MS);
  };
  void check();
  return () => {
    over = true;
    clearTimeout(timer);
  };
}

/** @throws EtcdError */
function serviceIn(bytes: Uint8Array): string {
  try {
    return fromBinary(HealthCheckRequestSchema, bytes).service;
  } catch {
    throw new EtcdError(Code.internal, 'grpc: error unmarshalling request');
  }
}
