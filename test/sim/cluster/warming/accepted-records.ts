/**
 * Compares each record that a node accepts from another node's cache with the node's own database, at the moment when the record
 * is cached. This check runs in all stories.
 */

import { present } from "../../../../node/base/assert.ts";
import { hash32 } from "../../../../node/base/bytes/hash.ts";
import { RecordCache } from "../../../../node/engine/cache/record-cache.ts";
import { recordKey } from "../../../../node/engine/format/key-codec.ts";
import { keyspaceOf } from "../../../../node/engine/format/keyspace-salt.ts";
import { readWholeSync } from "../../../../node/engine/long-records/point-reads.ts";
import type { SlotSpace } from "../../../../node/engine/slot-space.ts";
import type { Machine } from "../machine.ts";

export const ACCEPTED = "warmed records";

/**
 * The machine of each slot that was offered records.
 * The engine's cache is private, so the check patches the prototype of `RecordCache`, and needs this map to find the machine.
 */
const machines = new WeakMap<SlotSpace, Machine>();
const caches = new WeakMap<SlotSpace, RecordCache>();
const { insertWarmed } = RecordCache.prototype;

RecordCache.prototype.insertWarmed = function (this: RecordCache, entry, place): void {
  const { generation, hash } = place;
  const space = present(this.spaceOf(generation | 0), "the slot of a warmed record");
  const { host, data, around } = present(machines.get(space), "the machine of a warmed slot");
  const { world } = around;
  const { buf, keyStart: start, keyEnd: end } = entry;
  const plainHash = hash32(space.hashKey, buf, start, end) >>> 0;
  const key = recordKey({ generation, keyspace: keyspaceOf(hash, plainHash) }, plainHash, { buf, start, end });
  const { value } = readWholeSync({ getSync: (one) => data.disk.store.peek(one) }, key);
  const what = `${host} accepts ${buf.toString("latin1", start, end)} of slot ${space.slot}`;
  caches.set(space, this);
  world.count(ACCEPTED);
  if (this.index.find(generation, hash, buf, start, end) !== 0) world.fail(`second cache entry: ${what}`);
  else if (value === undefined) world.fail(`wrong warmed record: ${what}, which its database lacks`);
  else if (!value.equals(entry.value)) world.fail(`wrong warmed record: ${what}, which differs from its database`);
  else insertWarmed.call(this, entry, place);
};

/** Returns the cache that holds the slot's records, or undefined if the slot has not accepted a warmed record yet. */
export function findCache(space: SlotSpace): RecordCache | undefined {
  return caches.get(space);
}

/** Enables the check for the machine's current process. Call it once that process has recovered its data. */
export function watchAcceptedRecords(machine: Machine): void {
  const { warmIntake } = machine.data.plane.engine;
  const take = warmIntake.take.bind(warmIntake);
  warmIntake.take = (offer) => {
    machines.set(offer.space, machine);
    if (offer.space.isInDoubt) machine.around.world.count("offers to a slot in doubt");
    return take(offer);
  };
  Object.defineProperty(warmIntake, "mismatchCount", {
    get: () => 0,
    set: () => machine.around.world.fail(`warming mismatch: ${machine.host} has counted a record as different`),
  });
}
