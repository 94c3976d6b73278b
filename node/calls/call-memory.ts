/**
 * Makes room in memory for a large call on the node that executes it. The admission check on the client's node is not enough.
 * That may be a different node, and it sees a transaction only as many small commands.
 */

import { countKeyObjectBytes, MAX_KEY_OBJECT_BYTES } from "../commands/steps/work-memory.ts";
import { lackOfMemory, type RefusalReply, toRefusalReply } from "../resp/memory-shortage.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import type { SlotCall } from "./slot-call.ts";

/** A call of at most this weight skips the memory check, because every node has enough memory for it. */
export const UNMEASURED_CALL_BYTES = 512 * 1024;
/** How many copies of a write's arguments the commit makes: one in the log, and one in the cache. */
const COPIES = 2;

/**
 * Returns a refusal if the node lacks the memory for the call, or undefined. The refusal may be marked as a temporary shortage.
 * @param isPrepared the call has run in slices, and only its commit is left.
 */
export function requireCallMemory(
  memory: WorkingMemory,
  call: SlotCall,
  isPrepared: boolean,
): RefusalReply | undefined {
  if (call.kind !== "command" && call.kind !== "batch") return undefined;
  let argumentBytes = 0;
  let objectBytes = 0;
  for (const { command, argv } of call.kind === "batch" ? call.steps : [call]) {
    if (command.isWrite) argumentBytes += argv.sizeBytes();
    if (!isPrepared) objectBytes += countKeyObjectBytes(command, argv);
  }
  const subject = call.kind === "batch" ? "the transaction" : `'${call.command.name}'`;
  if (objectBytes > MAX_KEY_OBJECT_BYTES) {
    const error = `OOM ${subject} needs ${objectBytes} bytes for its keys, but this node has at most ${MAX_KEY_OBJECT_BYTES}: send fewer keys at once, or raise its memory limit`;
    return { error };
  }
  const sizeBytes = COPIES * argumentBytes + objectBytes;
  return memory.tryMakeRoom(sizeBytes) ? undefined : toRefusalReply(lackOfMemory(memory, subject, sizeBytes));
}
