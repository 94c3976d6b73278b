/**
 * The errors for commands that are refused for lack of memory.
 * MemoryShortage means that the lack may be temporary, because other clients or unflushed writes hold the memory.
 * The command's transaction is aborted, and the command is retried after a wait (calls/scheduling/memory-wait.ts).
 */

import { OperatingError } from "../base/errors.ts";
import type { WorkingMemory } from "./working-memory.ts";

export class MemoryShortage extends OperatingError {
  /** @param text The error that the client gets if memory is still short after the retries. */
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

/** Builds the OOM error to throw after `memory.tryMakeRoom(sizeBytes)` has failed. `subject` names what needed the memory. */
export function lackOfMemory(memory: WorkingMemory, subject: string, sizeBytes: number): OperatingError {
  const need = `OOM ${subject} needs ${sizeBytes} more bytes of memory`;
  if (sizeBytes <= memory.capacityBytes) return new MemoryShortage(`${need}, which this node does not have now`);
  const text = `${need}, but this node has at most ${memory.capacityBytes}: do less at once, or raise its memory limit`;
  return new OperatingError("CommandRefused", text);
}

export function toRefusalReply(refusal: OperatingError): RefusalReply {
  return refusal instanceof MemoryShortage ? { error: refusal.message, isShortage: true } : { error: refusal.message };
}
