// @module-tag nightly, because `.ci/run` runs fewer seeds before a merge.

import { testShard } from './shard.ts';

testShard(1);
