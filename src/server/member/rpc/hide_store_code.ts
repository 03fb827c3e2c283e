import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import type { Route } from '../requests/service.ts';

/** Codes of errors that come from the call itself, not from the store. */
const KEPT: readonly Code[] = [Code.canceled, Code.deadlineExceeded, Code.resourceExhausted];

/**
 * Converts errors of locks and elections to the form that etcd returns: etcd runs both as clients
 * of the store, and the store's errors lose their code on the way.
 */
export function withoutCode({ method, serve }: Route): Route {
  const hide = (error: unknown) => {
    throw error instanceof EtcdError ? hideStoreCode(error) : error;
  };
  return { method, serve: (...call) => serve(...call).catch(hide) };
}

export function hideStoreCode(error: EtcdError): EtcdError {
  return KEPT.includes(error.code) ? error : error.withCode(Code.unknown);
}
