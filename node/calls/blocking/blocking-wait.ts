/** The state that a blocking command keeps across leader changes: its deadline, and whether it was unblocked. */

import type { NodeId } from "../../meta/ids.ts";
import type { Reply } from "../replies/replies.ts";
import type { CommandCall } from "../slot-call.ts";
import type { BlockedWait } from "./blocked.ts";

/** How long a command that CLIENT UNBLOCK has ended waits for a leader to confirm that its keys are empty. */
export const UNBLOCK_WAIT_MS = 1000;
/**
 * The cap on the remaining timeout that `shorten` writes into a command. A larger number would not be an exact integer.
 * The cap is harmless, because no node runs for that long.
 */
const MAX_REST_MS = Number.MAX_SAFE_INTEGER;

export class BlockingWait {
  /** The command's deadline in monotonic ms, or Infinity if it has no timeout. */
  endMs: number;
  /** The node to which the command was last sent. */
  sentTo: NodeId | undefined;
  /**
   * The reply to use if the peer hands the command back unserved.
   * Set when the command was unblocked with an error, or its client has left.
   */
  released: Reply | undefined;
  /**
   * Whether the command was recalled from its leader, to be sent again with a shorter timeout.
   * The leader may still serve it before the recall arrives.
   */
  isRecalled = false;
  /** Whether the client has closed its sending side. The command then returns any data that is already there, but does not block. */
  hasInputEnded = false;
  /**
   * Whether the command is a pop that has already blocked at some leader.
   * If its client then closes, the pop is dropped and not retried.
   */
  hasBlocked = false;
  /** Whether the clients' sockets have been polled for closed connections ahead of the command's next attempt. */
  isPolled = false;
  /**
   * Notifies the peer at which the command is blocked that the client has closed its sending side.
   * Undefined if that peer does not use offers (offer.ts) for this command.
   */
  decline: (() => void) | undefined;
  /** The handle of the wait, while the command is blocked on this node. */
  parked: BlockedWait | undefined;
  readonly #call: CommandCall;

  constructor(call: CommandCall, nowMs: number) {
    const timeoutMs = call.command.timeoutMs?.(call.argv);
    this.#call = call;
    this.endMs = typeof timeoutMs === "number" && timeoutMs > 0 ? nowMs + timeoutMs : Number.POSITIVE_INFINITY;
  }

  /** Rewrites the command's timeout argument to the time left until the deadline, but at least 1 ms. */
  shorten(nowMs: number): void {
    const { command, argv } = this.#call;
    if (this.endMs === Number.POSITIVE_INFINITY || typeof command.timeoutMs?.(argv) !== "number") return;
    const restMs = Math.min(MAX_REST_MS, Math.max(1, Math.ceil(this.endMs - nowMs)));
    this.#call.argv = command.withTimeout?.(argv, restMs) ?? argv;
  }
}
