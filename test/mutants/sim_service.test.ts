import { PROFILES } from '../sim/plan.ts';
import { hunt } from './hunt.ts';
import { LEASE_HUNTS_OF_ONE, SERVICE_HUNTS } from './hunts.ts';

for (const profile of PROFILES) hunt(profile, SERVICE_HUNTS[profile] ?? []);
hunt('leases', LEASE_HUNTS_OF_ONE, 1);
