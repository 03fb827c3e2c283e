import { huntAtTheEdge } from './hunt.ts';
import { EDGE_HUNTS } from './hunts.ts';

huntAtTheEdge(EDGE_HUNTS);
