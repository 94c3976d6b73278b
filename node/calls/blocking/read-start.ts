/**
 * Encodes the start ids that a leader has resolved for a stream read "from now on", such as XREAD with `$`. The leader sends them
 * to the client's node in place of the reply. They form a simple string, which is never a real reply of such a read.
 * Example for XREAD over two streams: `+5-0 1700000000000-2`.
 */

import { present } from "../../base/assert.ts";
import { joined, type Reply } from "../replies/replies.ts";
import type { CommandCall } from "../slot-call.ts";

const SIMPLE_STRING = "+".charCodeAt(0);

export function startReply(resolved: string): Reply {
  return [Buffer.from(`+${resolved}\r\n`, "latin1")];
}

/** Returns the start ids in a peer's reply, or undefined if the reply is meant for the client. */
export function startIn(call: CommandCall, reply: Reply): string | undefined {
  if (call.command.reading?.start === undefined || reply[0]?.[0] !== SIMPLE_STRING) return undefined;
  return joined(reply).subarray(1, -2).toString("latin1");
}

/** Writes the resolved start ids into the call's arguments, so that every retry on any node reads from the same position. */
export function fixStart(call: CommandCall, resolved: string): void {
  call.argv = present(call.command.reading?.start, "a way to fix a read's start").apply(call.argv, resolved);
}
