import { RPCS } from './methods.ts';

/** The method of gRPC's standard health check. */
export const HEALTH_CHECK_PATH = '/grpc.health.v1.Health/Check';

/** Whether a health check may name this service. The empty name stands for the whole server. */
export function isKnownService(service: string): boolean {
  return service === '' || RPCS.some((method) => method.service === service);
}
