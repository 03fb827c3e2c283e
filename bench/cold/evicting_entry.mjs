// The runtime's own eviction takes ten seconds, which is too long for hundreds of views.
import unsafe from 'workerd:unsafe';
import worker from './worker.js';

export * from './worker.js';

export default {
  async fetch(request, env, context) {
    if (!request.url.endsWith('/evict')) return worker.fetch(request, env, context);
    await unsafe.evictAllDurableObjects({ webSockets: 'hibernate' });
    return new Response();
  },
};
