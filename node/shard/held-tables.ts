/** The port ScriptRuns over the slots of this node. */

import { present } from "../base/assert.ts";
import type { ScriptHost } from "../commands/command.ts";
import type { TableReach } from "../commands/key-slots.ts";
import type { TableId } from "../meta/ids.ts";
import type { PinnedStamp, ScriptRuns, TrialRun } from "./script-runs.ts";
import type { ShardNode } from "./shard-node.ts";
import type { SlotShard } from "./slot-shard.ts";
import { TableRun } from "./table-run.ts";

export class HeldTables implements ScriptRuns {
  readonly #node: ShardNode;
  readonly #leading: (table: TableId) => Iterable<SlotShard>;

  constructor(node: ShardNode, leading: (table: TableId) => Iterable<SlotShard>) {
    this.#node = node;
    this.#leading = leading;
  }

  useHost(host: ScriptHost): void {
    this.#node.scripts = host;
  }

  hold(table: TableId): PinnedStamp {
    this.#node.heldTables.add(table);
    let nowMs = 0;
    for (const shard of this.#leading(table)) nowMs = Math.max(nowMs, shard.nowMs());
    return { nowMs, seed: this.#node.deps.seeds.nextUint32() };
  }

  release(table: TableId): void {
    this.#node.heldTables.delete(table);
  }

  versionOf(table: TableId): string {
    let [servedCount, sum] = [0, 0];
    for (const { isServing, state, interruptionCount } of this.#leading(table)) {
      if (isServing) servedCount++;
      sum += state.index + interruptionCount;
    }
    return `${servedCount}:${sum}`;
  }

  beginTrial(at: { table: TableId; slot: number }, reach: TableReach, pinned: PinnedStamp): TrialRun {
    const node = this.#node;
    const home = present(node.findSlot(at.table, at.slot), "the slot of a held call");
    Object.assign(node.stamp, pinned, { level: node.deps.level(), mayMiss: false });
    home.data.begin(node.stamp);
    const run = new TableRun(node, home, reach);
    run.isPinned = true;
    return run;
  }

  withStamp<Result>(stamp: PinnedStamp, work: () => Result): Result {
    this.#node.pinned = stamp;
    try {
      return work();
    } finally {
      this.#node.pinned = undefined;
    }
  }
}
