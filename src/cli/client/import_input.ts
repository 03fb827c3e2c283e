import { closeSync, createReadStream, openSync, statSync, writeFileSync } from 'node:fs';
import type { ReadAt } from '../../browse/import/decode.ts';
import { openUnnamed } from '../../node/common/unnamed_file.ts';
import { importLimits } from '../../shared/config/import.ts';
import { readAt } from '../snapshot/snapshot_source.ts';
import type { Streams } from '../terminal.ts';

/** A file that can be read several times: an import checks all of it before it writes. */
export interface Input extends Disposable {
  readonly read: ReadAt;
}

/** @param name `-` for the standard input */
export async function openInput(streams: Streams, name: string): Promise<Input> {
  if (name === '-') return copyOf(streams.input);
  return statSync(name).isFile() ? inputOf(openSync(name, 'r')) : copyOf(createReadStream(name));
}

async function copyOf(pipe: AsyncIterable<Uint8Array>): Promise<Input> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  let file: number | null = null;
  for await (const chunk of pipe) {
    chunks.push(chunk);
    size += chunk.length;
    if (size <= importLimits.pipedBytesMax) continue;
    file ??= openUnnamed();
    for (const each of chunks.splice(0)) writeFileSync(file, each);
  }
  if (file !== null) return inputOf(file);
  const bytes = Buffer.concat(chunks);
  return { read: (at, length) => bytes.subarray(at, at + length), [Symbol.dispose]() {} };
}

function inputOf(file: number): Input {
  return {
    read: (at, length) => readAt(file, at, length),
    [Symbol.dispose]: () => closeSync(file),
  };
}
