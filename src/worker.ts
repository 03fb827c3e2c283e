import { createGateway } from './server/gateway/app.ts';

export { EtcdMember } from './server/member/server/durable_object.ts';

export default createGateway();
