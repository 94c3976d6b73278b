/**
 * Adds 1 ms to each of a node's database reads, to simulate a remote disk.
 * Preload it into the node with `node --import delay-reads.ts …`.
 */

import { delay, SystemClock } from "../../../node/base/clock.ts";
import { RocksStore } from "../../../node/engine/rocksdb/rocksdb-store.ts";

const DELAY_MS = 1;

const clock = new SystemClock();
const still = new Int32Array(new SharedArrayBuffer(4));
const { getSync, getMany } = RocksStore.prototype;

RocksStore.prototype.getSync = function (key) {
  Atomics.wait(still, 0, 0, DELAY_MS);
  return getSync.call(this, key);
};

RocksStore.prototype.getMany = async function (keys) {
  // One thread reads all keys of a getMany call sequentially, so the delays add up.
  await delay(clock, DELAY_MS * keys.length);
  return getMany.call(this, keys);
};
