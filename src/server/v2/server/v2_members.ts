import type { DescMethod, MessageInitShape, MessageShape } from '@bufbuild/protobuf';
import { create } from '@bufbuild/protobuf';
import { type Admission, ANONYMOUS } from '../../../shared/api/call.ts';
import { type ErrorName, EtcdError } from '../../../shared/api/errors/error.ts';
import { Cluster } from '../../../shared/api/gen/rpc_pb.ts';
import { methodNamed } from '../../../shared/api/methods.ts';
import { clientUrlsFor } from '../../../shared/api/placement/client_urls.ts';
import { isPeerUrl, nameInUrl } from '../../../shared/api/placement/peer_url.ts';
import type { V2AdminRequest } from '../../../shared/api/v2/v2_call.ts';
import { must } from '../../../shared/lib/assert.ts';
import { idFromUint64 } from '../../member/identity.ts';
import type { Route } from '../../member/requests/service.ts';
import type { RunningMember } from '../../member/running_member.ts';
import type { MemberInfo } from '../../state/member_table.ts';
import { complaintAbout, objectOf, stringsOf } from './members_body.ts';
import { clusterHeader, message, type V2Answer, v2Id, v2Json, v2Text } from './v2_reply.ts';

/** Errors of a membership change that v2 reports with a status and message of its own. */
type Failures = Partial<Record<ErrorName, V2Answer>>;

/** /v2/members and /v2/machines. They read and change the same members as the v3 API. */
export class V2Members {
  readonly #member: RunningMember;
  readonly #routes: ReadonlyMap<string, Route>;

  /** @param routes the v3 methods */
  constructor(member: RunningMember, routes: ReadonlyMap<string, Route>) {
    this.#member = member;
    this.#routes = routes;
  }

  /** @throws EtcdError */
  async serve(request: V2AdminRequest, admission?: Admission, origin?: string): Promise<V2Answer> {
    switch (request.method) {
      case 'GET':
        return this.#show(request.rest, origin);
      case 'POST':
        return this.#add(request, admission);
      case 'DELETE':
        return this.#withId(request, (id) => this.#remove(id, admission));
      default:
        return this.#withId(request, (id) => this.#update(id, request, admission));
    }
  }

  /** The client URLs of all members. */
  machines(origin?: string): V2Answer {
    const urls = new Set(this.#seenFrom(origin).flatMap(({ clientUrls }) => clientUrls));
    const headers = { 'Content-Type': 'text/plain; charset=utf-8' };
    return { status: 200, headers, body: [...urls].sort().join(', ') };
  }

  /**
   * The response to GET /members at etcd's peer port. A URL within the deployment cannot be reached
   * from outside, so such a member is shown with the origin of the deployment.
   */
  peers(origin: string): V2Answer {
    const members = this.#seenFrom(origin).map((member) => shownToPeers(member, origin));
    return v2Json(200, this.#headers, `[${members.join()}]\n`);
  }

  #show(rest: string, origin?: string): V2Answer {
    if (rest === '') {
      const members = this.#seenFrom(origin).map(shown);
      return v2Json(200, this.#headers, `${JSON.stringify({ members })}\n`);
    }
    if (rest !== 'leader') return message(404, 'Not found', this.#headers);
    const { leader } = this.#member.node.soft;
    const member = this.#seenFrom(origin).find(({ id }) => idFromUint64(id) === leader);
    if (member === undefined) return message(503, 'During election', this.#headers);
    return v2Json(200, this.#headers, `${JSON.stringify(shown(member))}\n`);
  }

  async #add(request: V2AdminRequest, admission?: Admission): Promise<V2Answer> {
    const peerURLs = this.#urlsOf(request);
    if (!Array.isArray(peerURLs)) return peerURLs as V2Answer;
    const { memberAdd } = Cluster.method;
    const conflict = (name: ErrorName) =>
      message(409, name === 'memberExists' ? 'membership: ID exists' : PEER_URL, this.#headers);
    const failures = {
      peerUrlExists: conflict('peerUrlExists'),
      memberExists: conflict('memberExists'),
    };
    return this.#attempt(failures, async () => {
      const response = await this.#call(memberAdd, { peerURLs: [...peerURLs] }, admission);
      const { ID, peerURLs: urls } = must(response.member, 'a member that was added is shown');
      const added = { id: v2Id(idFromUint64(ID)), name: '', peerURLs: urls, clientURLs: [] };
      return v2Json(201, this.#headers, `${JSON.stringify(added)}\n`);
    });
  }

  #remove(ID: bigint, admission?: Admission): Promise<V2Answer> {
    const shownId = v2Id(idFromUint64(ID));
    if (this.#member.machine.membership.isRemoved(ID)) {
      const gone = message(410, `Member permanently removed: ${shownId}`, this.#headers);
      return Promise.resolve(gone);
    }
    return this.#attempt({ memberNotFound: this.#noSuch(shownId) }, async () => {
      await this.#call(Cluster.method.memberRemove, { ID }, admission);
      return { status: 204, headers: this.#headers, body: '' };
    });
  }

  async #update(ID: bigint, request: V2AdminRequest, admission?: Admission): Promise<V2Answer> {
    const peerURLs = this.#urlsOf(request);
    if (!Array.isArray(peerURLs)) return peerURLs as V2Answer;
    const failures = {
      memberNotFound: this.#noSuch(v2Id(idFromUint64(ID))),
      peerUrlExists: message(409, PEER_URL, this.#headers),
    };
    return this.#attempt(failures, async () => {
      await this.#call(Cluster.method.memberUpdate, { ID, peerURLs: [...peerURLs] }, admission);
      return { status: 204, headers: this.#headers, body: '' };
    });
  }

  async #withId(
    { rest }: V2AdminRequest,
    serve: (id: bigint) => Promise<V2Answer>,
  ): Promise<V2Answer> {
    if (rest === '') return v2Text(405, 'Method Not Allowed', this.#headers);
    const isId = /^[\da-fA-F]{1,16}$/.test(rest);
    return isId ? serve(BigInt(`0x${rest}`)) : this.#noSuch(rest);
  }

  /** Returns the URLs in the body, or the error response. */
  #urlsOf({ contentType, body }: V2AdminRequest): readonly string[] | V2Answer {
    const type = contentType.split(';')[0] ?? '';
    if (type !== 'application/json') {
      return message(415, `Bad Content-Type ${type}, accept application/json`, this.#headers);
    }
    const urls = stringsOf(objectOf(body)?.['peerURLs']);
    if (objectOf(body) === null || urls === null) {
      return message(400, complaintAbout(body), this.#headers);
    }
    const complaint = complaintAboutUrls(urls);
    return complaint === null ? urls : message(400, complaint, this.#headers);
  }

  async #attempt(failures: Failures, change: () => Promise<V2Answer>): Promise<V2Answer> {
    try {
      return await change();
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      const names = Object.keys(failures) as ErrorName[];
      const name = names.find((each) => EtcdError.is(error, each));
      const answer = name && failures[name];
      if (answer === undefined) throw error;
      return answer;
    }
  }

  async #call<M extends DescMethod>(
    method: M,
    request: MessageInitShape<M['input']>,
    admission: Admission | undefined,
  ): Promise<MessageShape<M['output']>> {
    const name = `${method.parent.typeName}/${method.name}`;
    const { rule } = must(methodNamed(name), `${name} is a method`);
    const { serve } = must(this.#routes.get(name), `${name} is served`);
    const asked = create(method.input, request as MessageInitShape<DescMethod['input']>);
    const { access } = this.#member.authentication;
    const context = admission
      ? await access.authenticate(rule, { ...ANONYMOUS, admission })
      : ANONYMOUS;
    return (await serve(asked as never, context)) as MessageShape<M['output']>;
  }

  #noSuch(id: string): V2Answer {
    return message(404, `No such member: ${id}`, this.#headers);
  }

  get #headers(): Record<string, string> {
    return clusterHeader(this.#member.environment.identity.clusterId);
  }

  #seenFrom(origin: string | undefined): MemberInfo[] {
    const { name } = this.#member.environment.config;
    return this.#all.map((each) => ({ ...each, clientUrls: clientUrlsFor(each, name, origin) }));
  }

  get #all(): readonly MemberInfo[] {
    return this.#member.machine.members();
  }
}

const PEER_URL = 'membership: peerURL exists';

function shown({ id, name, peerUrls, clientUrls }: MemberInfo) {
  return { id: v2Id(idFromUint64(id)), name, peerURLs: peerUrls, clientURLs: clientUrls };
}

/** JSON with the id as a 64-bit number, as etcd writes it here. JSON.stringify cannot do that. */
function shownToPeers(member: MemberInfo, origin: string): string {
  const { id, name, isLearner, clientUrls: clientURLs } = member;
  const isInside = member.peerUrls.some((url) => nameInUrl(url) !== '');
  const rest = JSON.stringify({
    peerURLs: isInside ? [origin] : member.peerUrls,
    ...(isLearner && { isLearner }),
    ...(name !== '' && { name }),
    ...(clientURLs.length > 0 && { clientURLs }),
  });
  return `{"id":${id},${rest.slice(1)}`;
}

/** Returns the error of etcd's types.NewURLs, or null. */
function complaintAboutUrls(urls: readonly string[]): string | null {
  if (urls.length === 0) return 'no valid URLs given';
  const wrong = urls.find((url) => !isPeerUrl(url.trim()));
  if (wrong === undefined) return null;
  const [, scheme, rest = ''] = /^(\w+):\/\/(.*)$/.exec(wrong) ?? [];
  if (scheme === undefined || !/^(https?|unixs?|do)$/.test(scheme)) {
    return `URL scheme must be http, https, unix, or unixs: ${wrong}`;
  }
  if (rest.includes('/')) return `URL must not contain a path: ${wrong}`;
  return `URL address does not have the form "host:port": ${wrong}`;
}
