/** What a blocking command keeps from one leader to the next: its deadline, and whether it was unblocked. */

import type { NodeId } from "../../meta/ids.ts";
import type { Reply } from "../replies/replies.ts";
import type { CommandCall } from "../slot-call.ts";
import type { BlockedWait } from "./blocked.ts";

/** How long a command that CLIENT UNBLOCK has ended waits for a leader to confirm that its keys are empty. */
export const UNBLOCK_WAIT_MS = 1000;
/** A longer timeout is no exact number, and no node runs for so long. */
const MAX_REST_MS = Number.MAX_SAFE_INTEGER;

export class BlockingWait {
  /** When its time is over, monotonic ms. Infinity without a timeout. */
  endMs: number;
  /** The node that it was sent to last. */
  sentTo: NodeId | undefined;
  /** The reply that it gets if the peer hands it back: it was unblocked with an error, or its client has left. */
  released: Reply | undefined;
  /** It was recalled from a leader that may still serve it, to be sent again with a shorter timeout. */
  isRecalled = false;
  /** Its client has stopped sending. It takes what is there when it is tried, and waits for nothing. */
  hasInputEnded = false;
  /** It is a pop that a leader has tried and found nothing for, so it needs no further attempt once its client has closed. */
  hasBlocked = false;
  /** The clients' sockets were polled for its next attempt. */
  isPolled = false;
  /** Reports `hasInputEnded` to the peer that has it. Undefined if that peer makes no offers. */
  decline: (() => void) | undefined;
  /** Its place among this node's waiters, while it is parked. */
  parked: BlockedWait | undefined;
  readonly #call: CommandCall;

  constructor(call: CommandCall, nowMs: number) {
    const timeoutMs = call.command.timeoutMs?.(call.argv);
    this.#call = call;
    this.endMs = typeof timeoutMs === "number" && timeoutMs > 0 ? nowMs + timeoutMs : Number.POSITIVE_INFINITY;
  }

  /** Gives the command the rest of its time as its timeout, and the shortest timeout once that is over. */
  shorten(nowMs: number): void {
    const { command, argv } = this.#call;
    if (this.endMs === Number.POSITIVE_INFINITY || typeof command.timeoutMs?.(argv) !== "number") return;
    const restMs = Math.min(MAX_REST_MS, Math.max(1, Math.ceil(this.endMs - nowMs)));
    this.#call.argv = command.withTimeout?.(argv, restMs) ?? argv;
  }
}
