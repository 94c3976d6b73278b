/**
 * The hash by which replicas are compared: a SHA-256 of every live key's database, name, type, expiry and value.
 * It does not depend on the engine, generations, key spaces, tree ids or pages.
 * - Keys that have expired by the slot's time are left out, because each replica removes them on its own schedule.
 * - The expired fields of a live hash are included, because their removal is logged.
 * - A stage record is not a value, and is left out.
 * Nodes of different releases compare this hash, so a change to it needs a feature level.
 */

import { ByteReader } from "../../base/bytes/byte-reader.ts";
import { isStage } from "../../commands/multi-slot/staged-pages.ts";
import { recordKeyHash, recordKeyOffset } from "../../engine/format/key-codec.ts";
import {
  firstFieldExpiryMs,
  hasFieldExpiries,
  isRecordExpired,
  isRecordTree,
  lastFieldExpiryMs,
  recordExpireAtMs,
  recordPayloadStart,
  recordType,
} from "../../engine/format/record-format.ts";
import type { StoreEntry } from "../../engine/store/store.ts";
import { DATABASE_COUNT } from "../../meta/tables/databases.ts";
import { HashWriter, STEP_BYTES, type Throttle } from "./hash-writer.ts";
import { IndexCheck } from "./index-check.ts";
import type { StoredSlot } from "./stored-slot.ts";
import { damaged } from "./stored-tree.ts";
import { hashInline, hashTrees } from "./value-hash.ts";

/** The most records that are fetched from the database in one read. */
const READ_RECORDS = 256;

export interface SlotHash {
  /** The SHA-256, in hex. */
  readonly hash: string;
  /** Live keys of the clients' databases. */
  readonly keyCount: number;
}

/**
 * Reads the whole slot, and closes it.
 * @throws OperatingError StoreCorrupt or IndexWrong, the store's other errors, and what the throttle throws.
 */
export async function hashSlot(slot: StoredSlot, throttle: Throttle): Promise<SlotHash> {
  const out = new HashWriter(throttle);
  const indexCheck = slot.index && new IndexCheck(slot, slot.index);
  let keyCount = 0;
  try {
    for (const [database, records] of slot.databases.entries()) {
      const read = (): Promise<readonly StoreEntry[]> => records.next(READ_RECORDS, STEP_BYTES);
      for (let entries = await read(); entries.length > 0; entries = await read()) {
        for (const entry of entries) {
          const pause = throttle.pause();
          if (pause !== undefined) await pause;
          if (isExpired(entry.value, slot.nowMs)) continue;
          if (database >= DATABASE_COUNT && isStage(database, entry.key.subarray(recordKeyOffset(entry.key)))) continue;
          if (database < DATABASE_COUNT) keyCount++;
          indexCheck?.addRecord(entry);
          out.number(database);
          const hashing = hashRecord(out, slot, entry);
          if (hashing !== undefined) await hashing;
        }
      }
    }
    await indexCheck?.finish(throttle);
    return { hash: out.finish(), keyCount };
  } finally {
    await slot.close();
  }
}

function isExpired(value: Buffer, nowMs: number): boolean {
  if (value.length < recordPayloadStart(value, 0)) throw damaged("a record that ends in its header");
  return isRecordExpired(value, 0, nowMs);
}

function hashRecord(out: HashWriter, slot: StoredSlot, { key, value }: StoreEntry): Promise<void> | undefined {
  const type = recordType(value, 0);
  const payload = new ByteReader(damaged, value);
  payload.skip(recordPayloadStart(value, 0));
  // Include the stored key hash, because commands cannot find a record that is stored under a wrong hash.
  out.number(recordKeyHash(key) >>> 0);
  out.field(key.subarray(recordKeyOffset(key)));
  out.number(type);
  out.number(recordExpireAtMs(value, 0));
  const hasExpiries = hasFieldExpiries(value, 0);
  if (hasExpiries) for (const read of [firstFieldExpiryMs, lastFieldExpiryMs]) out.number(read(value, 0));
  if (isRecordTree(value, 0)) return hashTrees(out, { slot, type, payload });
  hashInline(out, { slot, type, payload, hasExpiries });
  return undefined;
}
