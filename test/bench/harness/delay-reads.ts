/**
 * Preloaded into a node under measurement: each read of its database takes a millisecond longer, as on a remote disk.
 * `node --import delay-reads.ts …`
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
  // One thread reads the keys of a call one after the other.
  await delay(clock, DELAY_MS * keys.length);
  return getMany.call(this, keys);
};
