/** What scripts may take of a node. All of it is in docs/reference/limits.md. */

import { OperatingError } from "../base/errors.ts";
import { commandLimit, replyLimit } from "../resp/limits.ts";

const MIB = 1024 * 1024;

/** A script that takes longer is begun again, in slices between the turns of others. */
export const SHORT_RUN_MS = 30;
/** Redis's limit for the code that registers a library's functions. It holds for compiling, too. */
export const LOAD_MS = 500;
/** Of one script or library. It is sent to every node. */
export const MAX_SOURCE_BYTES = 4 * MIB;
/** Of all libraries of a table, as they are stored. */
export const MAX_LIBRARY_BYTES = 8 * MIB;
export const MAX_SANDBOXES = 64;
/** Every node has room for so much, and measuring memory costs more than a small script. */
const UNMEASURED_BYTES = 4 * MIB;
const UNMEASURED_STEP_BYTES = MIB / 4;

/** The texts of all tables' scripts. */
export function cacheLimitBytes(): number {
  return Math.min(64 * MIB, commandLimit.bytes);
}

/** Of one running script: its Lua values, garbage included. Its reply and one argument list may each take as much. */
function scriptLimitBytes(): number {
  return Math.min(512 * MIB, replyLimit.bytes);
}

/** What all sandboxes together keep between scripts. */
export function keptLimitBytes(): number {
  return scriptLimitBytes() / 4;
}

/** The arguments of one script's writes: as much as a transaction may queue. */
export function writeLimitBytes(): number {
  return Math.min(256 * MIB, Math.floor((2 * commandLimit.bytes) / 3));
}

/** Ends the whole transaction with an error reply, as a reply that is too long does. Nothing of it is kept. */
export function refusal(text: string): OperatingError {
  return new OperatingError("ReplyTooLong", text);
}

export function requireScriptMemory(totalBytes: number, moreBytes: number): void {
  if (totalBytes <= UNMEASURED_BYTES) return;
  const limitBytes = scriptLimitBytes();
  if (totalBytes > limitBytes)
    throw refusal(`OOM Script needs more than ${limitBytes} bytes of memory, and was rolled back`);
  if (moreBytes > UNMEASURED_STEP_BYTES && !replyLimit.hasRoom(moreBytes))
    throw refusal("OOM Script needs memory that this node does not have now, and was rolled back");
}
