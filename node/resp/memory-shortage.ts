/**
 * Refusals for lack of memory. A *shortage* is one that may pass, because other clients or unflushed writes hold the memory.
 * It ends the command's transaction like any refusal, but the call then waits and is executed again (calls/scheduling/memory-wait.ts).
 */

import { OperatingError } from "../base/errors.ts";
import { replyLimit } from "./limits.ts";

/** Refusals travel as their texts, so the text marks a shortage. */
const SHORTAGE_WORDS = "this node does not have now";

/** The refusal for `subject`, after `replyLimit.hasRoom(sizeBytes)` has returned false. */
export function lackOfMemory(subject: string, sizeBytes: number): OperatingError {
  const reason =
    sizeBytes > replyLimit.workBytes
      ? `but this node has at most ${replyLimit.workBytes}: do less at once, or raise its memory limit`
      : `which ${SHORTAGE_WORDS}`;
  return new OperatingError("CommandRefused", `OOM ${subject} needs ${sizeBytes} more bytes of memory, ${reason}`);
}

/** Whether a refusal's text, also inside an EXECABORT, is that of a shortage. */
export function isShortage(text: string): boolean {
  return text.includes(SHORTAGE_WORDS);
}

/** Makes as much room as it can for work that must not be refused, such as a replay. */
export function makeRoom(sizeBytes: number): void {
  replyLimit.hasRoom(Math.min(sizeBytes, replyLimit.workBytes));
}
