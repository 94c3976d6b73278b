/**
 * Limits the unpacked size of a value in RESTORE. The usual memory check looks only at the size of a command's arguments, but a
 * payload can unpack to far more.
 * LZF data can expand 88 times, and a dumped stream stores field names only once for many entries.
 */

import { type AdmitSize, RefusedPayload } from "../../datatypes/dump/rdb-reader.ts";
import { commandLimit } from "../../resp/limits.ts";
import { lackOfMemory } from "../../resp/memory-shortage.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { refuseWork } from "../steps/work-memory.ts";

/** The maximum unpacked size, equal to the maximum size of a command. It is the same on all nodes, so every replay decides alike. */
export const MAX_RESTORED_BYTES = 1024 * 1024 * 1024;
/** A value may grow by this much before memory is measured again, which takes some microseconds. */
const UNCHECKED_BYTES = 64 * 1024;
/** RESTORE needs memory for the unpacked bytes, plus the three copies that are reserved for any large write. */
const COPIES = 4;

/**
 * Returns a function that RESTORE calls with the size unpacked so far. The function rejects a payload above MAX_RESTORED_BYTES.
 * It also aborts the command if memory is short, except when the command is replayed from the log.
 */
export function createSizeGuard(payloadBytes: number, reply: ReplyWriter): AdmitSize {
  let admittedBytes = payloadBytes + UNCHECKED_BYTES;
  return (sizeBytes) => {
    if (sizeBytes > MAX_RESTORED_BYTES) throw new RefusedPayload();
    if (sizeBytes <= admittedBytes) return;
    const subject = `the payload unpacks to ${sizeBytes} bytes or more,`;
    if (!reply.isLimited) reply.memory.makeRoom(COPIES * sizeBytes);
    else if (sizeBytes > commandLimit.bytes) refuseWork(reply, `OOM ${subject} which exceeds this node's free memory`);
    else if (!reply.memory.tryMakeRoom(COPIES * sizeBytes))
      throw lackOfMemory(reply.memory, `${subject} and`, COPIES * sizeBytes);
    admittedBytes = sizeBytes + UNCHECKED_BYTES;
  };
}
