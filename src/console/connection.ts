import { computed, effect, signal } from '@preact/signals';
import { type CallOptions, Code, Etcd, EtcdError } from '../client/index.ts';
import type { Init, UnaryPath } from '../client/transport/channel.ts';
import { hasClass, isError } from '../shared/api/errors/classify.ts';
import { CLIENT_ERRORS } from '../shared/api/errors/client_errors.ts';
import type { ResponseHeader, UnaryMethods } from '../shared/api/gen/messages.ts';
import { type PrintedTarget, TARGET_HEADER } from '../shared/api/printed_command.ts';
import { followVisibility, isActive } from './activity.ts';
import { observedConnections } from './reach.ts';

/** The connection of the page: one client, which is closed while the page is hidden. */

/** The named cluster of the deployment, or null for its own. */
export const clusterName = signal(new URLSearchParams(location.search).get('cluster') || null);

/**
 * The token lives in this tab only, and ends with it. No cookie: other pages could use it. Each
 * cluster has its own users.
 */
const TOKEN = `edgetcd-token ${clusterName.value ?? ''}`;
const USER = `edgetcd-user ${clusterName.value ?? ''}`;

export interface Identity {
  readonly user: string;
  readonly token: string;
}

export const identity = signal<Identity | null>(savedIdentity());

/** The user of the requests. `edgetcd console` logs in by itself, and names its user in the URL. */
export const userName = computed(
  () => identity.value?.user ?? new URLSearchParams(location.search).get('user') ?? undefined,
);

/** Why the user must log in; null: no login is needed now. */
export const loginReason = signal<string | null>(null);

/** Why there can be no cluster of the name in the URL, or null. */
export const clusterFault = signal<string | null>(null);

/** Whether this page may write. It opens read-only. */
export const isEditing = signal(false);

/** Where the last response came from: what the footer shows. */
export const lastHeader = signal<(ResponseHeader & { readonly atMs: number }) | null>(null);

/** The server behind this page: the folder above `/console/`. */
export const serverUrl = new URL('..', location.href.replace(/[?#].*$/, '')).href;

/** What `edgetcd console` has reached. Its own address ends with it, and names no deployment. */
const forwarded = signal<PrintedTarget | null>(null);

/** The deployment and the cluster of the page, as a command names them. */
export const target = computed((): PrintedTarget => {
  const url = serverUrl.slice(0, -1);
  const own = { title: url, flags: [`--endpoints=${url}`] };
  const { title, flags, cluster }: PrintedTarget = forwarded.value ?? own;
  const user = identity.value === null ? [] : [`--user=${identity.value.user}`];
  return { title, flags: [...flags, ...user], cluster: clusterName.value ?? cluster };
});

const transport = signal<'session' | 'fetch'>('session');

/**
 * Real etcd has neither sessions nor a history. A browser does not say why a WebSocket fails, so a
 * request has to find out.
 */
async function findTransport(): Promise<void> {
  const init = { method: 'POST', body: '{}', headers: { [TARGET_HEADER]: 'wanted' } };
  const { status, headers } = await fetch(`${serverUrl}v3/kv/history`, init);
  const told = headers.get(TARGET_HEADER);
  if (told !== null) forwarded.value = JSON.parse(decodeURIComponent(told));
  if (status === 404) transport.value = 'fetch';
}

/** A client that notes the header of each response. */
class ObservedEtcd extends Etcd {
  override async call<P extends UnaryPath>(
    path: P,
    request: Init<UnaryMethods[P]['request']>,
    options?: CallOptions,
  ): Promise<UnaryMethods[P]['response']> {
    const response = await super.call(path, request, options);
    if (response.header !== undefined) noteHeader(response.header);
    return response;
  }
}

export function noteHeader(header: ResponseHeader): void {
  lastHeader.value = { ...header, atMs: Date.now() };
}

const open = signal<Etcd | null>(null);

/** The client, or null while the page is hidden. Screens read again when it changes. */
export const client = computed(() => open.value);

/** The client for what a user does now. @throws Error while the page has none */
export function usedClient(): Etcd {
  if (open.value === null) throw new Error('The page was paused. Try again.');
  return open.value;
}

export function start(): void {
  followVisibility();
  findTransport().catch(() => {});
  effect(() => {
    if (!isActive.value || loginReason.value !== null) {
      open.value = null;
      return undefined;
    }
    try {
      const etcd = connect();
      open.value = etcd;
      return () => etcd.close();
    } catch (error) {
      const cause = error instanceof Error ? error.message : String(error);
      clusterFault.value = `The URL names no cluster: ${cause}`;
      return undefined;
    }
  });
}

/** @throws TypeError when no cluster can have the name in the URL */
function connect(): Etcd {
  const token = identity.value?.token;
  return new ObservedEtcd({
    endpoints: serverUrl,
    transport: transport.value,
    ...observedConnections,
    ...(token !== undefined && { auth: { token } }),
    ...(clusterName.value !== null && { cluster: clusterName.value }),
  });
}

/** @throws EtcdError when the name or the password is wrong */
export async function logIn(user: string, password: string): Promise<void> {
  const cluster = clusterName.value === null ? {} : { cluster: clusterName.value };
  using etcd = new Etcd({ endpoints: serverUrl, ...cluster });
  try {
    const { token } = await etcd.call('/v3/auth/authenticate', { name: user, password });
    sessionStorage.setItem(TOKEN, token);
    sessionStorage.setItem(USER, user);
    identity.value = { user, token };
  } catch (error) {
    // Somebody has disabled it meanwhile, so nobody needs a login.
    if (!isError(error, CLIENT_ERRORS.authNotEnabled)) throw error;
    forgetLogin();
  }
  loginReason.value = null;
}

export function forgetLogin(): void {
  sessionStorage.removeItem(TOKEN);
  sessionStorage.removeItem(USER);
  identity.value = null;
}

export function logOut(): void {
  forgetLogin();
  isEditing.value = false;
  loginReason.value = 'You are logged out.';
}

/**
 * How long a screen waits for its first data: longer than an election, but shorter than the client
 * repeats a refused call. Then the user learns the reason.
 */
export const FIRST_READ_MS = 5_000;

/**
 * Handles what concerns the whole page: a missing or ended login.
 * @returns the text to show, or null if the screen will read again by itself
 */
export function problemOf(error: unknown): string | null {
  if (!(error instanceof EtcdError)) return String(error instanceof Error ? error.message : error);
  if (error.code === Code.canceled) return null;
  if (hasClass(error.message, 'noToken', 'staleToken')) {
    loginReason.value =
      identity.value === null ? 'This cluster needs a login.' : 'Your login has ended.';
    return null;
  }
  if (error.code === Code.deadlineExceeded) {
    return 'The cluster does not respond in time. Most of its members may be unreachable.';
  }
  return error.message;
}

function savedIdentity(): Identity | null {
  const token = sessionStorage.getItem(TOKEN);
  return token === null ? null : { token, user: sessionStorage.getItem(USER) ?? '' };
}
