import type { CallContext } from '../../shared/api/call.ts';
import { EtcdError } from '../../shared/api/errors/error.ts';
import { methodOf } from '../../shared/api/methods.ts';
import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';
import { must } from '../../shared/lib/assert.ts';
import { EMPTY_BYTES } from '../../shared/lib/bytes.ts';
import type { Upstream } from '../front/upstream.ts';

/** It needs no permission and no quorum. */
const METHOD = must(methodOf('/v3/maintenance/status'), 'the status is served');

type Checked = (error: EtcdError | null) => void;

/**
 * Asks whether a credential still opens a named cluster. Such a cluster checks the password or
 * token of each call, but that of a stream only when the stream opens.
 *
 * No answer is kept: the cluster's own may be `clusterAccessMs` old, and the ages would add up.
 */
export class CredentialCheck {
  readonly #upstream: Upstream;
  readonly #context: CallContext;
  /** Those who wait for the call in flight; null if there is none. */
  #waiting: Checked[] | null = null;

  constructor(upstream: Upstream, context: CallContext) {
    this.#upstream = upstream;
    this.#context = { ...context, timeoutMs: grpcProxyLimits.joinMs };
  }

  /** Calls back within `joinMs`, without an error if the cluster has accepted the credential. */
  request(done: Checked): void {
    if (this.#waiting !== null) return void this.#waiting.push(done);
    const waiting = [done];
    this.#waiting = waiting;
    const end: Checked = (error) => {
      clearTimeout(timer);
      this.#waiting = null;
      for (const each of waiting) each(error);
    };
    const timer = setTimeout(() => {
      call.cancel();
      end(EtcdError.of('timeout'));
    }, grpcProxyLimits.joinMs);
    const call = this.#upstream.open(METHOD, this.#context, { message: () => {}, end });
    call.send(EMPTY_BYTES);
    call.finish();
  }
}
