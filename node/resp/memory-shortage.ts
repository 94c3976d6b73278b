/**
 * Refusals for lack of memory. A MemoryShortage may be temporary, because other clients or unflushed writes hold the memory. Like
 * any refusal, it aborts the command's transaction. But the call then waits and is retried (calls/scheduling/memory-wait.ts).
 */

import { OperatingError } from "../base/errors.ts";
import type { WorkingMemory } from "./working-memory.ts";

export class MemoryShortage extends OperatingError {
  /** @param text the error reply, in case the shortage lasts. */
  constructor(text: string) {
    super("CommandRefused", text);
  }
}

/** A refusal that is returned instead of thrown. */
export interface RefusalReply {
  /** The text of the error reply. */
  readonly error: string;
  readonly isShortage?: true;
}

/** The refusal for `subject`, after `memory.tryMakeRoom(sizeBytes)` has returned false. */
export function lackOfMemory(memory: WorkingMemory, subject: string, sizeBytes: number): OperatingError {
  const need = `OOM ${subject} needs ${sizeBytes} more bytes of memory`;
  if (sizeBytes <= memory.capacityBytes) return new MemoryShortage(`${need}, which this node does not have now`);
  const text = `${need}, but this node has at most ${memory.capacityBytes}: do less at once, or raise its memory limit`;
  return new OperatingError("CommandRefused", text);
}

export function toRefusalReply(refusal: OperatingError): RefusalReply {
  return refusal instanceof MemoryShortage ? { error: refusal.message, isShortage: true } : { error: refusal.message };
}
