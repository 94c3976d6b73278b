/**
 * Decides at the end of a turn which queue each reply must wait in. No reply waits in two.
 * - In a synchronous or consistent table, a reply waits in its group's queue until everything executed so far is committed.
 *   The lease is a condition of that queue (replication/uncommitted-replies.ts).
 * - A reply that needs no commit waits only for the node's lease (held-replies.ts). That is any reply in an asynchronous table,
 *   and an independent read in a synchronous one.
 */

import type { TableId } from "../../meta/ids.ts";
import type { Executors } from "../../shard/executor.ts";
import type { Leadership, Verdict } from "../../shard/replica/leaderships.ts";
import type { Settle, TurnGate } from "../scheduling/turn.ts";
import { LED_SLOTS } from "../slot-call.ts";
import type { Tables } from "../tables.ts";
import { type Dependency, isIndependent, isOfWrite, NO_DEPENDENCY, readDependency } from "./dependencies.ts";
import type { HeldReplies } from "./held-replies.ts";
import { UNCOMMITTED_READ, UNCOMMITTED_WRITE, UNREPLICATED_WRITE } from "./refusals.ts";

/**
 * What a reply waits for, if anything. `lost` means that this node is no longer the elected leader.
 * Only replies that wait for the same leadership may be held as one. With `lease`, each reply's slot needs its own check.
 */
type Blocker = Leadership | "lease" | "lost" | undefined;

const WRITE_ERRORS: Record<Verdict, string | undefined> = {
  kept: undefined,
  short: UNREPLICATED_WRITE,
  lost: UNCOMMITTED_WRITE,
};

export class ReplyGate implements TurnGate {
  readonly #held: HeldReplies;
  readonly #executors: Executors;
  readonly #tables: Tables;
  /** Whether the node's lease was still valid at the end of this turn. */
  #isLeased = true;
  #nowMs = 0;

  constructor(held: HeldReplies, executors: Executors, tables: Tables) {
    this.#held = held;
    this.#executors = executors;
    this.#tables = tables;
  }

  endTurn(): boolean {
    const { leaderships, lease } = this.#executors;
    this.#isLeased = this.#held.endTurn();
    if (!leaderships?.replicaCount) return this.#isLeased && !leaderships?.unsettled.size;
    this.#nowMs = lease.nowMs();
    return false;
  }

  findBlocker(dependency: Dependency): Blocker {
    if (dependency === NO_DEPENDENCY || (this.#isLeased && isIndependent(dependency))) return undefined;
    const { table, slot } = readDependency(dependency);
    const executor = this.#executors.find(table, slot);
    const isConsistent = executor === undefined ? this.#tables.get(table)?.isConsistent : executor.isConsistent;
    if (!isConsistent && !this.#isLeased) return "lease";
    // LED_SLOTS marks a command that ran on all slots that this node leads.
    // Its reply need not wait, because the call to each slot has already waited for that slot's commit.
    if (slot === LED_SLOTS) return undefined;
    const leadership = executor?.leadership;
    if (leadership === undefined) return isConsistent ? "lost" : undefined;
    return leadership.isSettled(this.#nowMs) ? undefined : leadership;
  }

  hold(dependency: Dependency, settle: Settle): void {
    const blocker = this.findBlocker(dependency);
    if (blocker === undefined) settle(undefined);
    else if (blocker === "lost") settle(errorOf(dependency, "lost"));
    else if (blocker === "lease") this.#holdWithoutLease(dependency, settle);
    else blocker.hold((verdict) => settle(errorOf(dependency, verdict)));
  }

  #holdWithoutLease(dependency: Dependency, settle: Settle): void {
    const { table, slot } = readDependency(dependency);
    const leadership = this.#executors.find(table, slot)?.leadership;
    if (leadership === undefined || isIndependent(dependency)) this.#held.holdForLease(dependency, settle);
    else {
      // Another node may have led the slot while the lease was gone, even if this one leads it again.
      const wasTakenOver = this.#held.watchTakeovers(dependency);
      leadership.hold((verdict) => settle(errorOf(dependency, wasTakenOver() ? "lost" : verdict)));
    }
  }

  holdForCommit(scope: TableId | Leadership, settle: Settle): void {
    const unsettled = [...(this.#executors.leaderships?.unsettled ?? [])].filter(
      (one) => one === scope || one.table === scope,
    );
    const settleOne = joinSettles(unsettled.length, settle);
    for (const leadership of unsettled)
      leadership.hold((verdict) => settleOne(verdict === "lost" ? UNCOMMITTED_WRITE : undefined));
  }
}

function errorOf(dependency: Dependency, verdict: Verdict): string | undefined {
  if (isOfWrite(dependency)) return WRITE_ERRORS[verdict];
  return verdict === "lost" ? UNCOMMITTED_READ : undefined;
}

/** Returns a callback that must be called `count` times. It then calls `settle` with the first error. */
function joinSettles(count: number, settle: Settle): Settle {
  let leftCount = count;
  let firstError: string | undefined;
  if (count === 0) settle(undefined);
  return (error) => {
    firstError ??= error;
    if (--leftCount === 0) settle(firstError);
  };
}
