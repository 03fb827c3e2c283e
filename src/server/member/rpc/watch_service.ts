import { type Caller, NOBODY } from '../../../shared/api/auth/caller.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { EtcdError, UnclearRequest } from '../../../shared/api/errors/error.ts';
import {
  Watch,
  type WatchRequest,
  type WatchResponseSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../shared/config.ts';
import { codeName } from '../../../shared/metrics/calls.ts';
import type { SavedStream } from '../../watch/stream_state.ts';
import { type StreamOptions, WatchStream, type WatchTransport } from '../../watch/watch_stream.ts';
import type { OpenWatchStream } from '../reads/watch_progress.ts';
import {
  type ResponseSink,
  type StreamRoute,
  type StreamSession,
  stream,
} from '../requests/service.ts';
import type { StateReader } from '../state_reader.ts';

/** The sink of a watch stream can also send a response in parts. */
type Sink = ResponseSink<typeof WatchResponseSchema> & WatchTransport;

/** The state of a session that is saved while the member hibernates. */
interface SavedSession {
  readonly stream: SavedStream;
  /** Null if the session had no watch yet. */
  readonly username: string | null;
  /** Earlier releases did not save it. */
  readonly subject?: string;
}

/** etcd's Watch service. */
export function watchService(member: StateReader): StreamRoute {
  return stream(
    Watch.method.watch,
    (sink, context) => new WatchSession(member, sink as Sink, context, null),
    (saved, sink, context) =>
      new WatchSession(member, sink as Sink, context, saved as SavedSession),
  );
}

/** The watch stream of a client, with its user and its progress notifications. */
class WatchSession implements StreamSession<typeof Watch.method.watch.input>, OpenWatchStream {
  readonly #member: StateReader;
  readonly #stream: WatchStream;
  readonly #sink: Sink;
  /** Whether the client has requested a watch, even if it was rejected. */
  #hasCreated: boolean;
  /** The user who created the last watch, or null before the first one. */
  #username: string | null;
  #subject: string;

  constructor(member: StateReader, sink: Sink, context: CallContext, saved: SavedSession | null) {
    this.#member = member;
    this.#sink = sink;
    this.#hasCreated = saved !== null;
    this.#username = saved?.username ?? null;
    this.#subject = saved?.subject ?? '';
    const options: StreamOptions = {
      hub: member.watches,
      transport: sink,
      header: (revision) => member.watchStreams.header(revision),
      revision: () => member.machine.revision,
      // The whole range must be readable, so that the user may read the key of every event.
      refuse: (key, rangeEnd) =>
        errorTextOf(() => {
          const caller = member.caller(context);
          member.machine.authorizer.checkRead(caller, key, rangeEnd);
          this.#username = caller.username;
          this.#subject = caller.subject;
        }),
      revoke: (key, rangeEnd) =>
        errorTextOf(() => member.machine.authorizer.checkRead(this.#watcher(), key, rangeEnd)),
      frameBytesMax: member.environment.config.requestBytesMax + limits.frameOverheadBytes,
    };
    this.#stream = saved ? WatchStream.resume(saved.stream, options) : new WatchStream(options);
    member.watchStreams.add(this);
    if (saved) member.watchStreams.changed(this);
  }

  receive(request: WatchRequest): void {
    this.#hasCreated ||= request.requestUnion.case === 'createRequest';
    this.#stream.receive(request);
    this.#member.watchStreams.changed(this);
  }

  /**
   * The watches continue, because an HTTP client has sent its whole body at this point. Without a
   * watch, no event could ever follow, so the stream ends.
   */
  halfClosed(): void {
    if (this.#hasCreated) return;
    this.#sink.end(new UnclearRequest('nothing is watched: there is no "create_request"'));
  }

  closed(): void {
    this.#member.watchStreams.delete(this);
    this.#stream.close();
  }

  save(): SavedSession | null {
    if (!this.#stream.canSave) return null;
    return { stream: this.#stream.save(), username: this.#username, subject: this.#subject };
  }

  get wantsProgress(): boolean {
    return this.#stream.wantsProgress;
  }

  notifyProgress(isLast: boolean): void {
    this.#stream.notifyProgress(isLast);
  }

  saveAgain(): void {
    this.#stream.saveAgain();
  }

  recheck(): void {
    this.#stream.recheck();
    this.#member.watchStreams.changed(this);
  }

  /**
   * The user of the existing watches, with the current revision. As in etcd, the token is checked
   * only when a watch is created. It may expire later; then only the user's permissions count.
   */
  #watcher(): Caller {
    if (this.#username === null) return NOBODY;
    const authRevision = BigInt(this.#member.machine.auth.revision);
    return { username: this.#username, subject: this.#subject, authRevision, internal: false };
  }
}

/** The message of a permission error as gRPC prints it, as etcd puts it into the response. */
function errorTextOf(check: () => void): string | null {
  try {
    check();
    return null;
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    return `rpc error: code = ${codeName(error.code)} desc = ${error.message}`;
  }
}
