import type { BackupBucket } from '../../../shared/api/backup/backup.ts';
import type { Retry } from '../../../shared/api/backup/bucket_retry.ts';
import { limits } from '../../../shared/config.ts';
import { assert } from '../../../shared/lib/assert.ts';

/**
 * Writes an object of any size to R2 with one part in memory. The object appears in the bucket only
 * when it is complete.
 */
export class BackupUpload {
  readonly #bucket: BackupBucket;
  readonly #name: string;
  readonly #retry: Retry;
  readonly #options: R2MultipartOptions;
  readonly #partBytesMax: number;
  /**
   * It grows with the content, because most backups are small and many clusters share an isolate.
   */
  #part = new Uint8Array(0);
  #partBytes = 0;
  #upload: R2MultipartUpload | null = null;
  readonly #uploaded: R2UploadedPart[] = [];

  constructor(
    bucket: BackupBucket,
    name: string,
    retry: Retry,
    options: R2MultipartOptions = {},
    partBytes: number = limits.backupPartBytes,
  ) {
    this.#bucket = bucket;
    this.#name = name;
    this.#retry = retry;
    this.#options = options;
    this.#partBytesMax = partBytes;
  }

  async write(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length; ) {
      // A full part leaves only when more follows, so that the last one is never empty.
      if (this.#partBytes === this.#partBytesMax) await this.#send();
      const piece = bytes.subarray(at, at + this.#partBytesMax - this.#partBytes);
      this.#reserve(this.#partBytes + piece.length);
      this.#part.set(piece, this.#partBytes);
      this.#partBytes += piece.length;
      at += piece.length;
    }
  }

  async finish(): Promise<void> {
    assert(this.#partBytes > 0, 'an upload has content');
    const upload = this.#upload;
    if (upload === null) {
      await this.#retry(() =>
        this.#bucket.put(this.#name, this.#part.subarray(0, this.#partBytes), this.#options),
      );
      return;
    }
    await this.#send();
    await this.#retry(() => upload.complete(this.#uploaded));
  }

  /** Lets R2 delete the parts at once; it would keep them for a week. */
  async abort(): Promise<void> {
    await this.#upload?.abort();
  }

  #reserve(bytes: number): void {
    if (bytes <= this.#part.length) return;
    const larger = new Uint8Array(Math.min(2 * bytes, this.#partBytesMax));
    larger.set(this.#part);
    this.#part = larger;
  }

  async #send(): Promise<void> {
    this.#upload ??= await this.#retry(() =>
      this.#bucket.createMultipartUpload(this.#name, this.#options),
    );
    const upload = this.#upload;
    const part = this.#part.subarray(0, this.#partBytes);
    this.#uploaded.push(
      await this.#retry(() => upload.uploadPart(this.#uploaded.length + 1, part)),
    );
    this.#partBytes = 0;
  }
}
