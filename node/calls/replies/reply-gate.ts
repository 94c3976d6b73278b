/**
 * Decides at the end of a turn what each reply must wait for.
 * In an asynchronous table, a reply waits for the node's lease (held-replies.ts). In a consistent table,
 * it waits until its consensus group has committed everything executed so far (shard/replica/leaderships.ts).
 */

import type { TableId } from "../../meta/ids.ts";
import type { Executors } from "../../shard/executor.ts";
import type { Leadership } from "../../shard/replica/leaderships.ts";
import type { Settle, TurnGate } from "../scheduling/turn.ts";
import { LED_SLOTS } from "../slot-call.ts";
import type { Tables } from "../tables.ts";
import { type Dependency, NO_DEPENDENCY, readDependency } from "./dependencies.ts";
import type { HeldReplies } from "./held-replies.ts";
import { UNCOMMITTED_READ, UNCOMMITTED_WRITE } from "./refusals.ts";

/** What a reply waits for, if anything. `lost` means that this node is no longer the elected leader. */
type Blocker = Leadership | "lease" | "lost" | undefined;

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
    if (!leaderships?.replicaCount) return this.#isLeased;
    this.#nowMs = lease.nowMs();
    return false;
  }

  holds(dependency: Dependency): boolean {
    return this.#findBlocker(dependency) !== undefined;
  }

  hold(dependency: Dependency, settle: Settle): void {
    const blocker = this.#findBlocker(dependency);
    const error = dependency % 2 === 1 ? UNCOMMITTED_WRITE : UNCOMMITTED_READ;
    if (blocker === undefined) settle(undefined);
    else if (blocker === "lease") this.#held.holdForLease(dependency, settle);
    else if (blocker === "lost") settle(error);
    else blocker.hold((isKept) => settle(isKept ? undefined : error));
  }

  holdForTable(table: TableId, settle: Settle): void {
    const unsettled = [...(this.#executors.leaderships?.unsettled ?? [])].filter((one) => one.table === table);
    let openCount = unsettled.length;
    let error: string | undefined;
    if (openCount === 0) settle(undefined);
    for (const leadership of unsettled) {
      leadership.hold((isKept) => {
        if (!isKept) error = UNCOMMITTED_WRITE;
        if (--openCount === 0) settle(error);
      });
    }
  }

  #findBlocker(dependency: Dependency): Blocker {
    if (dependency === NO_DEPENDENCY) return undefined;
    const { table, slot } = readDependency(dependency);
    const executor = this.#executors.find(table, slot);
    const isConsistent = executor === undefined ? this.#tables.get(table)?.isConsistent : executor.isConsistent;
    if (!isConsistent) return this.#isLeased ? undefined : "lease";
    // LED_SLOTS marks a command that ran on all slots that this node leads.
    // Its reply need not wait, because the call to each slot has already waited for that slot's commit.
    if (slot === LED_SLOTS) return undefined;
    const leadership = executor?.leadership;
    return leadership?.isSettled(this.#nowMs) ? undefined : (leadership ?? "lost");
  }
}
