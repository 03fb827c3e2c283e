import { create } from '@bufbuild/protobuf';
import { expect } from 'vitest';
import type { ApplyResult } from '../../../src/server/state/apply_result.ts';
import { SnapshotReceiver } from '../../../src/server/state/snapshot.ts';
import {
  type CommittedEntry,
  type OpenSnapshot,
  StateMachine,
} from '../../../src/server/state/state_machine.ts';
import {
  type MemoryStoreImage,
  MemoryTableStore,
} from '../../../src/server/state/store/memory_store.ts';
import { encodeCommand } from '../../../src/shared/api/command.ts';
import {
  type Command,
  type V2Change,
  V2ExpireSchema,
} from '../../../src/shared/api/gen/command_pb.ts';
import { V2Error } from '../../../src/shared/api/v2/v2_error.ts';
import type { V2Event, V2Node } from '../../../src/shared/api/v2/v2_event.ts';
import { limits } from '../../../src/shared/config.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { type ModelEvent, type ModelNode, ModelTree } from './model_tree.ts';

/** A snapshot in transfer, and its expected contents. */
interface Sending {
  readonly snapshot: OpenSnapshot;
  readonly target: MemoryTableStore;
  readonly receiver: SnapshotReceiver;
  readonly files: readonly ModelNode[];
  readonly chain: number;
}

/** The v2 tree of a state machine on a disk that can crash, compared with the model. */
export class TreeRig {
  readonly model = new ModelTree();
  #store = new MemoryTableStore();
  #machine = new StateMachine(this.#store);
  #durable: MemoryStoreImage = this.#store.image();
  readonly #entries: CommittedEntry[] = [];
  readonly #chains: number[] = [0];
  #sending: Sending | null = null;
  nowMs = 1_000_000;

  get machine(): StateMachine {
    return this.#machine;
  }

  /** Applies a change to both. */
  change(change: V2Change): void {
    const result = this.#apply({ case: 'v2Change', value: change });
    const expected = this.model.apply(change);
    if ('event' in expected) {
      expect(result.error).toBeNull();
      expect(shown(result.response as V2Event)).toEqual(withoutRefresh(expected.event));
    } else {
      expect(result.error).toBeInstanceOf(V2Error);
      const { errorCode, reason: cause, index } = result.error as V2Error;
      expect({ errorCode, cause, index }).toEqual(expected);
      expect(result.v2Changes).toBeNull();
    }
  }

  expire(): void {
    const result = this.#apply({
      case: 'v2Expire',
      value: create(V2ExpireSchema, { countMax: 3 }),
    });
    const expected = this.model.expire(this.nowMs, 3);
    const events = (result.v2Changes ?? []).map(({ event }) => shown(event));
    expect(events).toEqual(expected.map(withoutRefresh));
  }

  flush(): void {
    this.#machine.flush();
  }

  sync(): void {
    this.#durable = this.#store.image();
  }

  /** Loses memory and everything after the last sync, then applies the log again. */
  crash(): void {
    this.#endSnapshot();
    this.#store.restore(this.#durable);
    this.#machine = new StateMachine(this.#store);
    this.#catchUp();
  }

  openSnapshot(): void {
    if (this.#sending !== null) return;
    const target = new MemoryTableStore();
    const snapshot = this.#machine.openSnapshot();
    this.#sending = {
      snapshot,
      target,
      receiver: new SnapshotReceiver(target),
      files: this.model.files(),
      chain: this.#machine.chain,
    };
  }

  sendChunk(): boolean {
    const chunk = this.#sending?.snapshot.next() ?? null;
    if (chunk !== null) this.#sending?.receiver.write(chunk);
    return chunk !== null;
  }

  /** Installs the snapshot that was opened some commands ago. */
  install(): void {
    if (this.#sending === null) return;
    while (this.sendChunk());
    const { target, receiver, files, chain } = this.#sending;
    receiver.finish();
    target.stageInstall();
    this.#endSnapshot();
    this.#store = target;
    this.#machine = new StateMachine(target);
    expect(this.#machine.chain).toBe(chain);
    expect(filesOf(this.#machine)).toEqual(files);
    this.#catchUp();
    this.#durable = target.image();
  }

  /** Compares everything that can be read: the tree, the index and the history. */
  checkAll(): void {
    const { v2 } = this.#machine;
    expect(v2.index).toBe(this.model.index);
    expect(filesOf(this.#machine)).toEqual(this.model.files());
    const first = Math.max(4, v2.index - limits.v2HistoryEvents + 1);
    const told = this.model.events.map((event, i) => ({ event, index: i + 4 }));
    let from = first;
    for (const { event, index } of told) {
      const isHidden = event.node.key.includes('/_');
      if (index < first || event.isRefresh || isHidden || event.node.key === '/1') continue;
      const found = must(v2.eventAfter('/1', true, from), `an event from ${from} on`);
      expect(found.index).toBe(index);
      expect(shown(found)).toEqual(withoutRefresh(event));
      from = index + 1;
    }
    expect(v2.eventAfter('/1', true, from)).toBeNull();
  }

  #apply(request: Command['request']): ApplyResult {
    const sequence = BigInt(this.#entries.length + 1);
    const timeMs = BigInt(this.nowMs);
    const data = encodeCommand({ memberId: 'm1', epoch: 1n, sequence, timeMs, request });
    const entry = { index: this.#entries.length + 1, term: 1, data };
    this.#entries.push(entry);
    const result = must(this.#machine.apply(entry), 'a new command has a result');
    this.#chains.push(this.#machine.chain);
    return result;
  }

  #catchUp(): void {
    for (const entry of this.#entries.slice(this.#machine.appliedIndex)) {
      this.#machine.apply(entry);
      expect(this.#machine.chain).toBe(this.#chains[entry.index]);
    }
  }

  #endSnapshot(): void {
    this.#sending?.snapshot.close();
    this.#sending = null;
  }
}

/** All nodes of the machine's tree, read directory by directory. */
function filesOf({ v2 }: StateMachine): ModelNode[] {
  const all: ModelNode[] = [];
  const visit = (directory: string) => {
    for (const name of v2.names(directory)) {
      const path = `${directory}/${name}`;
      all.push(modelNode(v2.get(path, false, 0).node));
      if (v2.file(path) === null) visit(path);
    }
  };
  visit('/1');
  return all.sort((a, b) => (a.key < b.key ? -1 : 1));
}

function shown({ action, node, prevNode }: V2Event) {
  return { action, node: modelNode(node), prevNode: prevNode && modelNode(prevNode) };
}

function withoutRefresh({ action, node, prevNode }: ModelEvent) {
  return { action, node, prevNode };
}

function modelNode({ ttlSeconds: _, nodes: __, ...node }: V2Node): ModelNode {
  return node;
}
