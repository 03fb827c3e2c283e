import { withConditions } from '../../src/cli/conditions/with_conditions.ts';
import * as worker from '../../src/worker.ts';

const { default: gateway, EtcdMember } = withConditions(worker);

export { EtcdMember, gateway as default };
