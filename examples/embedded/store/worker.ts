export { EtcdMember, EtcdService } from 'edgetcd';

/** The cluster has no public route. */
export default {
  fetch: () => new Response('Not Found\n', { status: 404 }),
} satisfies ExportedHandler;
