/**
 * Where a read "from now on" starts, as the leader sends it to the client's node. It travels in place of the
 * reply, as a simple string, which no such read ever answers: `+5-0 1700000000000-2` for XREAD over two streams.
 */

import { present } from "../../base/assert.ts";
import { joined, type Reply } from "../replies/replies.ts";
import type { CommandCall } from "../slot-call.ts";

const SIMPLE_STRING = "+".charCodeAt(0);

export function startReply(resolved: string): Reply {
  return [Buffer.from(`+${resolved}\r\n`, "latin1")];
}

/** The start that a peer has answered, or undefined where the reply is one for the client. */
export function startIn(call: CommandCall, reply: Reply): string | undefined {
  if (call.command.reading?.start === undefined || reply[0]?.[0] !== SIMPLE_STRING) return undefined;
  return joined(reply).subarray(1, -2).toString("latin1");
}

/** Makes the call read from there, whenever and wherever it is run again. */
export function fixStart(call: CommandCall, resolved: string): void {
  call.argv = present(call.command.reading?.start, "a way to fix a read's start").apply(call.argv, resolved);
}
