import type { CallContext, CallReply } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { decodeError } from '../../../shared/api/errors/error_body.ts';
import {
  formatRevision,
  provenanceHeaders,
  READ_LEASE,
  REVISION,
} from '../../../shared/api/freshness.ts';
import { methodOf } from '../../../shared/api/methods.ts';
import { must } from '../../../shared/lib/assert.ts';
import { serveCall } from '../calls/client_call.ts';
import { type HeaderJson, linearizableAt } from '../calls/earlier_reads.ts';
import { withText } from '../calls/text_fields.ts';
import { callContext } from '../http/call_context.ts';
import { admitted, type Deployment } from '../members/deployment.ts';

/** What every response of etcd's API has. */
export interface WithHeader {
  readonly header: HeaderJson;
}

/** The error that a member has responded with. */
export class MemberError extends EtcdError {
  /** No member has accepted the call. */
  readonly isNothingDone: boolean;

  constructor({ body, retry }: CallReply) {
    const { code, message } = decodeError(body);
    super(code, message);
    this.isNothingDone = retry;
  }
}

/** A browser may keep a read with a freshness, but must ask before each use. */
const REVALIDATED = 'private, no-cache, no-transform';

/** Calls methods of etcd's API for one request, as its client could have done itself. */
export class KeyCalls {
  /** It has no freshness, because the reads of a conditional write must be linearizable. */
  readonly context: CallContext;
  /** The headers that describe the last call: a write's floor, or a read's provenance. */
  stated: Record<string, string> = {};
  readonly #request: Request;
  readonly #site: Deployment;

  /** @throws EtcdError for a malformed header */
  constructor(request: Request, site: Deployment) {
    this.context = { ...admitted(callContext(request.headers), site), freshness: undefined };
    this.#request = request;
    this.#site = site;
  }

  /** @param message in the form of its JSON, as is the result @throws EtcdError */
  async call<T>(path: string, message: object, context = this.context): Promise<T & WithHeader> {
    const { cluster } = this.#site;
    const body = JSON.stringify(message);
    const reply = await serveCall(this.#request, this.#site, { path, body, context });
    if (reply.status !== 200) throw new MemberError(reply);
    const method = must(methodOf(path), 'the path is that of a method');
    const response = reply.content
      ? await new Response(reply.content.body).json()
      : JSON.parse(context.utf8 ? withText(cluster, method, reply) : reply.body);
    const { provenance } = reply;
    // A browser adds the headers of a 304 to those that it has, so an old lease must be replaced.
    this.stated = provenance
      ? { [READ_LEASE]: '0', ...provenanceHeaders(provenance), 'Cache-Control': REVALIDATED }
      : { [REVISION]: formatRevision(linearizableAt(response.header)) };
    return response;
  }
}
