/** What an isolate loads at its first request for the v2 API or for discovery. */
export { answerDiscovery, discoveryTarget } from './discovery_routes.ts';
export { answerV2 } from './v2_routes.ts';
