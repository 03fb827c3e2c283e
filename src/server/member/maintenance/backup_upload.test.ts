import { expect, it } from 'vitest';
import type { BackupBucket } from '../../../shared/api/backup/backup.ts';
import { BackupUpload } from './backup_upload.ts';

it('a small backup takes little memory', async () => {
  const sent: Uint8Array[] = [];
  const bucket = { put: async (_: string, bytes: Uint8Array) => void sent.push(bytes) };
  const upload = new BackupUpload(bucket as unknown as BackupBucket, 'name', (request) =>
    request(),
  );
  for (const byte of [1, 2, 3]) await upload.write(new Uint8Array(100).fill(byte));
  await upload.finish();
  expect(sent.map((bytes) => [bytes.length, bytes[0], bytes[299]])).toEqual([[300, 1, 3]]);
  expect(sent[0]?.buffer.byteLength).toBeLessThan(1_000);
});
