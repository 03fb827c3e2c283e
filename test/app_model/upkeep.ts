import { assert } from '../../src/shared/lib/assert.ts';
import { fakeBucket } from '../support/testing/bucket.ts';
import { type App, HOUR_MS } from './app.ts';

/**
 * The work that no request causes, within the delays of the manual. The steps need all history, so
 * this comes last. Each kind is on alone, because its wake would do the work of the other too.
 */

/** Sampling and the shared wake, twice if the leader is lost. */
const DELAY_MS = 35 * 60_000;

export async function checkCompaction(app: App): Promise<void> {
  await app.restart({ ETCD_AUTO_COMPACTION_RETENTION: '1h' });
  const { revision } = await app.site.hurry(app.root.put('restarted', 'again'));
  // A serializable read leaves the cluster asleep.
  const isCompacted = () =>
    app.site
      .hurry(
        app.root
          .get('restarted')
          .revision(revision - 1)
          .serializable(),
      )
      .then(
        () => false,
        (error) => error.code === app.product.Code.outOfRange || Promise.reject(error),
      );
  await app.rest();
  await app.pass(0.9 * HOUR_MS);
  assert(!(await isCompacted()), 'the history is shorter than the retention');
  await app.pass(1.1 * HOUR_MS + DELAY_MS);
  assert(await isCompacted(), 'the history is not compacted');
}

export async function checkBackups(app: App): Promise<void> {
  const { bucket, saved } = fakeBucket();
  const backups = { BACKUPS: bucket as never, EDGETCD_BACKUP_INTERVAL: '1h' };
  await app.restart({ ETCD_AUTO_COMPACTION_RETENTION: '0', ...backups });
  await app.pass(DELAY_MS);
  const { revision } = await app.site.hurry(app.root.put('restarted', 'again'));
  await app.rest();
  assert(saved('source').length === 1, 'the first hour has not exactly one backup');
  await app.pass(HOUR_MS);
  assert(Math.max(...saved('source')) >= revision, 'the last write has no backup');
}
