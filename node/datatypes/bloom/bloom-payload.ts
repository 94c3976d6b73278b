/**
 * DUMP and RESTORE for Bloom filters. The payload is a Redis module value, with one string for each chunk (chunks.ts) and an
 * empty string at the end. It has our own module name, so Redis refuses the payload instead of misreading the bits.
 */

import type { RdbWriter } from "../../base/bytes/rdb-payload.ts";
import { PAUSE_BYTES, type Steps } from "../../base/steps.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { LEAF_MAX_BYTES } from "../../engine/trees/page.ts";
import { treeLastPage } from "../../engine/trees/tree-pages.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { type ModuleId, type ModuleReader, ModuleWriter } from "../dump/rdb-modules.ts";
import { RefusedPayload, refuseUnless } from "../dump/rdb-reader.ts";
import type { LiveRecord } from "../record.ts";
import { FOREIGN_FILTER, type PageBits, parseDataChunk, parseHeaderChunk, readChunk } from "./chunks.ts";
import { BloomFilter } from "./filter.ts";

export const FILTER_MODULE: ModuleId = { name: "pika-blm1", version: 1 };

/**
 * An upper bound for the fixed overhead of a filter's DUMP payload: the module id, the header chunk, the framing of one data
 * chunk, and the footer.
 */
const FRAME_BYTES = 128;

/** Returns an upper bound for the size of the filter's DUMP payload. Pages that were never written do not count. */
export function estimateFilterPayloadBytes(record: LiveRecord): number {
  const { isTree, buf, payloadStart, payloadSize } = record;
  return FRAME_BYTES + (isTree ? treeLastPage(buf, payloadStart) * LEAF_MAX_BYTES : payloadSize);
}

export function* dumpFilter(tx: Transaction, record: LiveRecord): Steps<RdbWriter> {
  const writer = new ModuleWriter(FILTER_MODULE);
  writer.reserve(estimateFilterPayloadBytes(record));
  for (let chunk = readChunk(tx, record, 0); chunk !== undefined; chunk = readChunk(tx, record, chunk.next)) {
    writer.string(chunk.data);
    yield* pauseFor(chunk.data.length);
  }
  writer.string(Buffer.alloc(0));
  return writer.end();
}

/**
 * Validates the DUMP payload of a Bloom filter without storing it.
 * Returns a function that stores the filter in a record, replacing the value and keeping `record.expireAtMs`.
 * @throws RefusedPayload if the payload is damaged, or comes from Redis, whose filters have another format.
 */
export function* checkFilterPayload(reader: ModuleReader): Steps<(tx: Transaction, record: LiveRecord) => Steps> {
  const { name, version } = reader.id;
  if (name !== FILTER_MODULE.name || version !== FILTER_MODULE.version) {
    throw new RefusedPayload(FOREIGN_FILTER.replace("ERR", `${ERRORS.badDumpData}:`));
  }
  const header = parseHeaderChunk(readField(reader));
  refuseUnless(typeof header !== "string");
  const pages: PageBits[] = [];
  for (let data = readField(reader); data.length > 0; data = readField(reader)) {
    const more = parseDataChunk(header, data);
    refuseUnless(more?.[0] !== undefined && more[0].offset > (pages.at(-1)?.offset ?? 0));
    pages.push(...more);
    yield* pauseFor(data.length);
  }
  reader.end();
  return function* (tx, record) {
    const filter = new BloomFilter(record);
    filter.create(tx, header);
    for (const [index, { offset, bits }] of pages.entries()) {
      filter.overwrite(offset, bits);
      if (index % (PAUSE_BYTES / LEAF_MAX_BYTES) === 0) yield;
    }
    filter.store();
  };
}

function readField(reader: ModuleReader): Buffer {
  const { buf, start, end } = reader.string();
  return buf.subarray(start, end);
}

/** Pauses once for every PAUSE_BYTES of a processed chunk. */
function* pauseFor(sizeBytes: number): Steps {
  for (let left = sizeBytes; left >= PAUSE_BYTES; left -= PAUSE_BYTES) yield;
}
