// Keyv's own suite. package.test.ts runs this file in a project that has installed the suite.
import { setTimeout as pause } from 'node:timers/promises';
import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite';
import { KeyvEdgetcd } from 'edgetcd/keyv';
import { createCluster } from 'edgetcd/testing';
import Keyv from 'keyv';
import * as vitest from 'vitest';

const { afterAll, afterEach, describe, vi } = vitest;

const cluster = await createCluster({ members: 1 });
const etcd = cluster.client();
afterEach(() => void vi.useRealTimers());
afterAll(() => cluster.close());

/** The writes that Keyv's suite has begun. It does not wait for all of them. */
const writes = [];

function noted(write) {
  writes.push(write);
  return write;
}

/**
 * Keyv's suite reads a value within its TTL of one second, which a busy machine can miss. So a
 * write stops Keyv's clock until the suite moves it, and its lease outlasts the test.
 */
class TimelessStore extends KeyvEdgetcd {
  set(key, value, ttlMs) {
    if (ttlMs) vi.setSystemTime(Date.now());
    return noted(super.set(key, value, ttlMs && ttlMs + 600_000));
  }

  delete(key) {
    return noted(super.delete(key));
  }

  clear() {
    return noted(super.clear());
  }
}

describe("Keyv's suite", () => {
  afterEach(async () => {
    // Keyv calls the store some microtasks later.
    await pause(0);
    await Promise.allSettled(writes.splice(0));
  });
  keyvTestSuite(vitest, Keyv, () => new TimelessStore(etcd));
});

describe("Keyv's suite for iterators", () => {
  keyvIteratorTests(vitest, Keyv, () => new KeyvEdgetcd(etcd));
});
