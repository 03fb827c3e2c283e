import { signal } from '@preact/signals';
import type { EtcdOptions } from '../client/index.ts';
import { openPlatformSocket } from '../client/transport/socket.ts';

/**
 * The client repeats what fails, so the screens just stay as they are while the cluster is down.
 * This tells the user, without any request of its own.
 */

/** A member that starts again is back before this. */
const TOLD_AFTER_MS = 2_000;
/** What a proxy responds when it reaches no member, or has just failed to. */
const UNREACHABLE: readonly number[] = [502, 503];

/** Whether the server responds, as far as the last attempts to reach it have shown. */
export const isReachable = signal(true);

let timer: ReturnType<typeof setTimeout> | null = null;

function reached(): void {
  if (timer !== null) clearTimeout(timer);
  timer = null;
  isReachable.value = true;
}

function missed(): void {
  timer ??= setTimeout(() => {
    isReachable.value = false;
  }, TOLD_AFTER_MS);
}

/** The platform's own connections, of which this notes whether they succeed. */
export const observedConnections: Required<Pick<EtcdOptions, 'fetch' | 'webSocket'>> = {
  async fetch(input, init) {
    try {
      const response = await fetch(input, init);
      if (UNREACHABLE.includes(response.status)) missed();
      else reached();
      return response;
    } catch (error) {
      if (init?.signal?.aborted !== true) missed();
      throw error;
    }
  },
  async webSocket(url, protocols) {
    const socket = await openPlatformSocket(url, protocols);
    let wasOpen = false;
    socket.addEventListener('open', () => {
      wasOpen = true;
      reached();
    });
    // The client also closes sockets that it does not need, so only a failed attempt tells more.
    socket.addEventListener('close', () => {
      if (!wasOpen) missed();
    });
    return socket;
  },
};
