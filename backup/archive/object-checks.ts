/**
 * Checks log objects and the parts of base copies for faults that a checksum cannot reveal.
 * Examples are log entries that contradict their header, and a part that is stored under the wrong key.
 */

import { crc32 } from "node:zlib";
import { ENTRY_HEADER_BYTES, EntryHeader, readHeader, viewOf } from "../../node/binlog/entry.ts";
import { damagedObject, type StoredObject } from "./container.ts";
import { isSamePosition } from "./core/chain.ts";
import { type ArchivedTable, type BaseCopy, entriesOfRun, type LogRun, unpackLog, unpackPart } from "./objects.ts";

function checkRun(object: StoredObject, run: LogRun, table: ArchivedTable): number[] {
  const header = new EntryHeader();
  const crcs: number[] = [];
  let { index, crc } = run.previous;
  for (const entry of entriesOfRun(object)) {
    index++;
    const isLongEnough = entry.length >= ENTRY_HEADER_BYTES;
    if (isLongEnough) readHeader(viewOf(entry), 0, header);
    const isOfRun = header.table === table.id && header.slot === run.slot && header.term === run.last.term;
    if (!isLongEnough || !isOfRun || header.index !== index || header.previousCrc !== crc) {
      throw damagedObject(object.key, `entry ${index} of slot ${run.slot} does not follow the one before it`);
    }
    crc = crc32(entry);
    crcs.push(crc);
  }
  if (!isSamePosition(run.last, { term: run.last.term, index, crc })) {
    throw damagedObject(object.key, `a run of slot ${run.slot} does not end with entry ${run.last.index}`);
  }
  return crcs;
}

/**
 * Checks that a log object is intact, and that its entries match its header and table.
 * Returns the entries' CRCs, in one array for each element of `header.runs`.
 * @throws OperatingError ArchiveDamaged.
 */
export async function checkLog(object: StoredObject, table: ArchivedTable): Promise<number[][]> {
  const { header, runs } = await unpackLog(object);
  if (header.slots.length !== table.slots) {
    throw damagedObject(object.key, `it has ${header.slots.length} slots, and its table has ${table.slots}`);
  }
  return header.runs.map((run, at) => checkRun({ key: object.key, bytes: runs[at] as Buffer }, run, table));
}

/**
 * Checks that the object is intact and is part number `part` of the base copy. Returns the number of entries in the part.
 * @throws OperatingError ArchiveDamaged.
 */
export async function checkPart(object: StoredObject, copy: BaseCopy, part: number): Promise<number> {
  const { header, entries } = await unpackPart(object);
  if (header.slot !== copy.slot || header.timeMs !== copy.timeMs || header.part !== part) {
    throw damagedObject(object.key, "it is another part, or belongs to another base copy");
  }
  let count = 0;
  for (const _ of entries) count++;
  return count;
}
