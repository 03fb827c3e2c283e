import { type V2Change, V2Method } from '../../../shared/api/gen/command_pb.ts';
import { insufficientCredentials } from '../../../shared/api/v2/v2_error.ts';
import type { V2Action, V2Event, V2Node } from '../../../shared/api/v2/v2_event.ts';
import { limits } from '../../../shared/config.ts';
import { ancestorsOf, KEYS_ROOT } from './node_path.ts';
import { type StoredNode, shown } from './stored_node.ts';
import type { V2Store } from './v2_store.ts';
import { V2Accounts } from './v2_users.ts';

/** The part of a change that all actions have in common. */
interface Step {
  readonly store: V2Store;
  readonly path: string;
  readonly nowMs: number;
}

/** Applies a change if its user may make it. @throws V2Error */
export function applyChange(store: V2Store, request: V2Change, nowMs: number): V2Event {
  checkWritable(new V2Accounts(store), request);
  return changeTree(store, request, nowMs);
}

/** @throws V2Error */
export function checkWritable(accounts: V2Accounts, request: V2Change): void {
  const { user, path, method, recursive } = request;
  const key = path.slice(KEYS_ROOT.length) || '/';
  const access = { key, isWrite: true, recursive: recursive && method === V2Method.DELETE };
  if (!accounts.mayAccess(user, access)) throw insufficientCredentials();
}

/**
 * Applies a change to the tree like etcd's v2 store.
 * @param nowMs the time of the command, which is the same on all members
 * @throws V2Error before anything is changed
 */
export function changeTree(store: V2Store, request: V2Change, nowMs: number): V2Event {
  const { method, path, prevIndex, prevValue, prevExist } = request;
  const step: Step = { store, path, nowMs };
  const compares = prevIndex > 0n || prevValue !== '';
  switch (method) {
    case V2Method.PUT:
      if (prevExist === false) return create(step, request);
      if (compares) return compareAndSwap(step, request);
      return prevExist === true ? update(step, request) : set(step, request);
    case V2Method.POST: {
      const name = String(store.index + 1).padStart(20, '0');
      return create({ ...step, path: `${path}/${name}` }, request);
    }
    case V2Method.DELETE:
      return compares ? compareAndDelete(step, request) : remove(step, request);
  }
}

/** Expires up to `countMax` nodes, the earliest first. Each may be a directory with others. */
export function expireNodes(store: V2Store, nowMs: number, countMax: number): number {
  for (let count = 0; count < countMax; count++) {
    const first = store.tree.earliestExpiration();
    if (first === null || first.expirationMs > nowMs) return count;
    const step: Step = { store, path: first.path, nowMs };
    const isGone = removeNode(step, 'expire', store.find(first.path)) !== null;
    // The next commands remove the rest of a large directory, and the last one the directory
    // itself.
    if (!isGone) return store.tree.prune(first.path, limits.v2RemovalNodesMax);
  }
  return countMax;
}

/** Creates a node that must not exist. */
function create(step: Step, request: V2Change): V2Event {
  checkChangeable(step);
  checkWay(step);
  if (step.store.tree.get(step.path) !== null) throw step.store.error(105, step.path);
  return write(step, 'create', request, request.value, null);
}

/** Creates a node, or replaces a file. */
function set(step: Step, request: V2Change): V2Event {
  const { store, path, nowMs } = step;
  const found = store.tree.find(path);
  if (found.kind === 'file' || (found.kind === 'missing' && request.refresh)) store.find(path);
  const old = found.kind === 'node' ? found.node : null;
  checkChangeable(step);
  if (old !== null && old.value === null) throw store.error(102, path);
  const value = request.refresh ? (old?.value ?? '') : request.value;
  return write(step, 'set', request, value, old === null ? null : shown(path, old, nowMs));
}

function write(
  step: Step,
  action: V2Action,
  { dir, expirationMs, refresh }: V2Change,
  value: string,
  prevNode: V2Node | null,
): V2Event {
  const { store, path, nowMs } = step;
  const index = store.index + 1;
  makeDirectories(step, index);
  const node: StoredNode = {
    value: dir ? null : value,
    createdIndex: index,
    modifiedIndex: index,
    expirationMs: Number(expirationMs),
  };
  store.tree.set(path, node);
  return recorded(step, { action, node: shown(path, node, nowMs), prevNode }, refresh);
}

/** Changes the value and TTL of a file, or the TTL of a directory. The created index stays. */
function update(step: Step, request: V2Change): V2Event {
  const { store, path, nowMs } = step;
  checkChangeable(step);
  const old = store.find(path);
  if (old.value === null && request.value !== '') throw store.error(102, path);
  const index = store.index + 1;
  const value = request.refresh ? old.value : request.value;
  const expirationMs = Number(request.expirationMs);
  const isDirectory = old.value === null;
  const node: StoredNode = isDirectory
    ? { ...old, expirationMs }
    : { ...old, value, expirationMs, modifiedIndex: index };
  store.tree.set(path, node);
  // etcd leaves the modified index of a directory unchanged, but shows the new one in the event.
  const changed = { ...shown(path, node, nowMs), modifiedIndex: index };
  const event: V2Event = {
    action: 'update',
    node: changed,
    prevNode: shown(path, old, nowMs),
  };
  return recorded(step, event, request.refresh);
}

function compareAndSwap(step: Step, request: V2Change): V2Event {
  const { store, path, nowMs } = step;
  checkChangeable(step);
  const old = comparedFile(step, request);
  const index = store.index + 1;
  const node: StoredNode = {
    value: request.refresh ? old.value : request.value,
    createdIndex: old.createdIndex,
    modifiedIndex: index,
    expirationMs: Number(request.expirationMs),
  };
  store.tree.set(path, node);
  const event: V2Event = {
    action: 'compareAndSwap',
    node: shown(path, node, nowMs),
    prevNode: shown(path, old, nowMs),
  };
  return recorded(step, event, request.refresh);
}

function remove(step: Step, { dir, recursive }: V2Change): V2Event {
  const { store, path } = step;
  checkChangeable(step);
  const old = store.find(path);
  if (old.value === null) {
    if (!dir && !recursive) throw store.error(102, path);
    if (!recursive && !store.tree.isEmpty(path)) throw store.error(108, path);
  }
  return takenAway(step, 'delete', old);
}

function compareAndDelete(step: Step, request: V2Change): V2Event {
  return takenAway(step, 'compareAndDelete', comparedFile(step, request));
}

/** Returns the file at the path if it matches the comparisons. @throws V2Error */
function comparedFile({ store, path }: Step, { prevValue, prevIndex }: V2Change): StoredNode {
  const node = store.find(path);
  if (node.value === null) throw store.error(102, path);
  const wrong: string[] = [];
  if (prevValue !== '' && prevValue !== node.value) wrong.push(`[${prevValue} != ${node.value}]`);
  const { modifiedIndex } = node;
  if (prevIndex > 0n && prevIndex !== BigInt(modifiedIndex)) {
    wrong.push(`[${prevIndex} != ${modifiedIndex}]`);
  }
  if (wrong.length > 0) throw store.error(101, wrong.join(' '));
  return node;
}

/** @throws V2Error when the directory is too large for one command */
function takenAway(step: Step, action: V2Action, old: StoredNode): V2Event {
  const event = removeNode(step, action, old);
  if (event !== null) return event;
  throw step.store.error(209, 'the directory has too many nodes: delete what is in it first');
}

/** Returns null and changes nothing if the directory is too large for one command. */
function removeNode(
  { store, path, nowMs }: Step,
  action: V2Action,
  old: StoredNode,
): V2Event | null {
  const prevNode = shown(path, old, nowMs);
  const removed = store.tree.remove(path, limits.v2RemovalNodesMax);
  if (removed === null) return null;
  const node: V2Node = {
    ...prevNode,
    value: null,
    expirationMs: 0,
    ttlSeconds: 0,
    modifiedIndex: store.index + 1,
  };
  const event: V2Event = { action, node, prevNode };
  store.record(event, { removed });
  return event;
}

function recorded({ store }: Step, event: V2Event, isRefresh: boolean): V2Event {
  store.record(event, { isRefresh });
  return event;
}

function checkChangeable({ store, path }: Step): void {
  if (path === KEYS_ROOT) throw store.error(107, '/');
}

/** @throws V2Error when a file is in place of one of the parent directories */
function checkWay({ store, path }: Step): void {
  const found = store.tree.find(path);
  if (found.kind === 'file') throw store.error(104, found.path);
}

/** Creates the missing parent directories, with the index of the new node. */
function makeDirectories({ store, path }: Step, index: number): void {
  for (const ancestor of ancestorsOf(path).reverse()) {
    if (store.tree.get(ancestor) !== null) return;
    const times = { createdIndex: index, modifiedIndex: index, expirationMs: 0 };
    store.tree.set(ancestor, { value: null, ...times });
  }
}
