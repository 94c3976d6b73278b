/**
 * Deduplicates the retries of long writes. A client library that times out closes its connection, and sends the command again on
 * a new one. Executing every copy would keep the node busy long after the client has gone.
 * A command such as ZUNIONSTORE could also add its scores several times.
 *
 * The abandoned write cannot simply be cancelled. Its client may only have half-closed, and a write that was sent before a close
 * must still be executed. So it keeps running. If the same command arrives meanwhile, both share that one execution.
 *
 * Invariants
 * 1. The write is executed once. The retry gets its reply, and the original connection gets the error REPEATED.
 * 2. The retry takes over the progress of the abandoned write. Reads have other rules (abandoned-reads.ts).
 * 3. A write is taken over only while it runs in steps on this node, or is queued for that. So it takes effect after the retry
 *    has arrived. Forwarded writes are excluded, because the peer may already have executed them. Small writes are excluded,
 *    because different clients often send identical ones.
 */

import type { Argv } from "../base/argv.ts";
import { compareRanges } from "../base/bytes/bytes.ts";
import { steppingOf } from "../commands/steps/in-steps.ts";
import type { CommandCall, SlotCall } from "./slot-call.ts";

/**
 * A client counts as having timed out if it disconnects after waiting at least this long for a reply.
 * Common client libraries time out after 3 or 5 s.
 */
export const GIVE_UP_MS = 2_000;
/** Limits the abandoned calls that are tracked, because each call that has to wait is compared with all of them. */
const MAX_ABANDONED = 64;
export const REPEATED =
  "ERR this connection stopped sending while the command waited, and another connection has repeated the command: it gets the reply";

interface AbandonedWrite {
  readonly call: SlotCall;
  readonly isInSteps: boolean;
}

export class AbandonedCalls {
  readonly #calls = new Set<AbandonedWrite>();

  get isAny(): boolean {
    return this.#calls.size > 0;
  }

  /**
   * Remembers a write whose client has given up, so that a retry can take it over.
   * Ignores all calls except writes that may run in steps.
   */
  add(open: AbandonedWrite): void {
    const { call } = open;
    if (call.kind !== "command" || !call.isWrite || steppingOf(call.command) === undefined) return;
    if (this.#calls.size < MAX_ABANDONED) this.#calls.add(open);
  }

  delete(open: AbandonedWrite): void {
    this.#calls.delete(open);
  }

  /** Returns the abandoned write that `call` repeats, or undefined. */
  findRepeated(call: SlotCall): AbandonedWrite | undefined {
    if (call.kind !== "command" || !call.isWrite) return undefined;
    return this.#calls.values().find((open) => open.isInSteps && isSame(open.call as CommandCall, call));
  }
}

function isSame(a: CommandCall, b: CommandCall): boolean {
  return a.table.id === b.table.id && a.protocol === b.protocol && haveSameArguments(a.argv, b.argv);
}

function haveSameArguments(a: Argv, b: Argv): boolean {
  if (a.count !== b.count || a.database !== b.database) return false;
  for (let i = 0; i < a.count; i++) {
    if (compareRanges(a.buf, a.start(i), a.end(i), b.buf, b.start(i), b.end(i)) !== 0) return false;
  }
  return true;
}
