import type { Etcd } from '../../src/client/index.ts';

interface Stream {
  readonly key: string;
  /** The key gets one of them just after each of the last deploys, while the stream is broken. */
  readonly values: readonly string[];
  open(etcd: Etcd): AsyncIterable<string>;
}

/** The streams that outlast several deploys. */
export const STREAMS: Readonly<Record<'watch' | 'observer', Stream>> = {
  watch: {
    key: 'news',
    values: ['first', 'second'],
    async *open(etcd) {
      for await (const { kv } of etcd.watch().key('news')) yield kv.string();
    },
  },
  observer: {
    // The oldest key below the name of an election is its leader.
    key: 'vacant/1',
    values: ['the winner'],
    async *open(etcd) {
      for await (const kv of etcd.election('vacant').observe()) yield kv.string();
    },
  },
};
