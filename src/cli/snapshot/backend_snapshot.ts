import { closeSync } from 'node:fs';
import { BackendImport } from '../../node/backend/backend_import.ts';
import { BboltError } from '../../node/bbolt/layout.ts';
import { StartError } from '../../node/common/start_error.ts';
import { openEtcdFile } from './etcd_file.ts';
import type { SnapshotSource } from './snapshot_source.ts';

/** A snapshot from `etcdctl snapshot save`, or a copy of etcd's database. */
export class BackendSnapshot implements SnapshotSource {
  readonly title: string;
  readonly revision: number;
  readonly notices: readonly string[];
  readonly #file: number;
  readonly #import: BackendImport;

  private constructor(file: number, backend: BackendImport) {
    this.#file = file;
    this.#import = backend;
    this.revision = Number(backend.revision);
    this.notices = backend.notices;
    this.title = `revision ${backend.revision}, by etcd`;
  }

  /** @throws StartError if the file is incomplete or damaged */
  static open(path: string, skipHashCheck: boolean): BackendSnapshot {
    const { file, isHashed, hasValidHash, source } = openEtcdFile(path);
    try {
      if (!skipHashCheck && !(isHashed && hasValidHash())) {
        throw new StartError(
          isHashed
            ? `${path}: the hash does not match: the file is incomplete or damaged`
            : `${path}: snapshot missing hash but --skip-hash-check=false`,
        );
      }
      return new BackendSnapshot(file, new BackendImport(source));
    } catch (error) {
      closeSync(file);
      if (error instanceof BboltError) throw new StartError(`${path}: ${error.message}`);
      throw error;
    }
  }

  chunks(): Iterable<Uint8Array> {
    return this.#import.chunks();
  }

  close(): void {
    closeSync(this.#file);
  }
}
