/**
 * Refusals for lack of memory. A *shortage* is one that may pass, because other clients or unflushed writes hold the memory.
 * It ends the command's transaction like any refusal, but the call then waits and is executed again (calls/scheduling/memory-wait.ts).
 */

import { OperatingError } from "../base/errors.ts";
import { replyLimit } from "./limits.ts";

export class MemoryShortage extends OperatingError {
  /** @param text the error reply, in case the shortage lasts. */
  constructor(text: string) {
    super("CommandRefused", text);
  }
}

/** A refusal as a value. */
export interface RefusalReply {
  /** The text of the error reply. */
  readonly error: string;
  readonly isShortage?: true;
}

/** The refusal for `subject`, after `replyLimit.hasRoom(sizeBytes)` has returned false. */
export function lackOfMemory(subject: string, sizeBytes: number): OperatingError {
  const need = `OOM ${subject} needs ${sizeBytes} more bytes of memory`;
  if (sizeBytes <= replyLimit.workBytes) return new MemoryShortage(`${need}, which this node does not have now`);
  const text = `${need}, but this node has at most ${replyLimit.workBytes}: do less at once, or raise its memory limit`;
  return new OperatingError("CommandRefused", text);
}

export function toRefusalReply(refusal: OperatingError): RefusalReply {
  return refusal instanceof MemoryShortage ? { error: refusal.message, isShortage: true } : { error: refusal.message };
}

/** Makes as much room as it can for work that must not be refused, such as a replay. */
export function makeRoom(sizeBytes: number): void {
  replyLimit.makeRoom(sizeBytes);
}
