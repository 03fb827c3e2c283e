import { describe, expect, it, vi } from 'vitest';
import { POLL } from '../../../test/support/polls.ts';
import { pause } from '../../shared/lib/timers.ts';
import { fetchEmbedded } from './binding.ts';
import { OPEN_ENDED } from './streams/open_stream.ts';

const URL = 'http://etcd/v3/watch';

describe('a call from the same Worker', () => {
  it('is not sent if its signal has fired', async () => {
    const serve = vi.fn();
    const signal = AbortSignal.abort(new Error('lost'));
    await expect(fetchEmbedded(serve, URL, { signal })).rejects.toThrow('lost');
    expect(serve).not.toHaveBeenCalled();
  });

  it.each(['before', 'after'])('ends with its stream, by a signal %s the head', async (when) => {
    const cancel = vi.fn();
    const abort = new AbortController();
    const serve = async () => {
      await pause(0);
      return new Response(new ReadableStream({ cancel }), { headers: OPEN_ENDED });
    };
    const response = fetchEmbedded(serve, URL, { signal: abort.signal });
    const ended = when === 'before' ? response : (await response).text();
    abort.abort(new Error('enough'));
    await expect(ended).rejects.toThrow('enough');
    await expect.poll(() => cancel.mock.calls.length, POLL).toBe(1);
  });
});
