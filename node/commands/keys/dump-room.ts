/**
 * Limits the unpacked size of a value in RESTORE. A command is admitted by the size of its arguments, but a payload can hold far
 * more than that: LZF unpacks to 88 times its size, and the entries of a stream share the names of their fields.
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
 * Returns a function that checks a payload's unpacked size as it grows.
 * If memory is short, the command ends as described at `refuseWork`. A replay is never refused for lack of memory.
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
