/**
 * Long writes whose client has given up. A client library that times out closes its connection and sends the command again
 * on another. Executing every repeat would add a STORE's scores several times, and keep the node busy long after the client has gone.
 *
 * A close looks like the half-close of a client that still reads, and a write that is followed by a close must be executed. So an
 * abandoned command goes on like any other until the same command arrives again. From then on the two count as one.
 *
 * Invariants
 * 1. Of the two, one gets the reply and the other the error REPEATED. A write is executed once.
 * 2. A repeated write takes the abandoned one over, with its progress. Reads have other rules (abandoned-reads.ts).
 * 3. A write is taken over only while it runs in steps on this node, or is queued for that. So it takes effect after its repeat has
 *    arrived. A peer may have executed it already, and identical small writes from different clients are common.
 */

import type { Argv } from "../base/argv.ts";
import { compareRanges } from "../base/bytes/bytes.ts";
import { steppingOf } from "../commands/steps/in-steps.ts";
import type { CommandCall, SlotCall } from "./slot-call.ts";

/** A client that closes sooner after its last command has not timed out. Common libraries wait for 3 or 5 s. */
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
