/** Implements `ScriptRuns`, which reserves a table on this node while a long script or EXEC runs. */

import { assert, present } from "../../base/assert.ts";
import type { Receipt } from "../../binlog/receipts/receipt.ts";
import type { ScanCursors } from "../../commands/keys/scan-cursors.ts";
import type { ScriptHost } from "../../commands/table/command.ts";
import type { TableReach } from "../../commands/table/key-slots.ts";
import type { TableId } from "../../meta/ids.ts";
import type { ShardNode } from "../shard-node.ts";
import type { SlotShard } from "../slot-shard.ts";
import type { HeldTable, ScriptRuns } from "./script-runs.ts";
import { TableRun } from "./table-run.ts";

export class HeldTables implements ScriptRuns {
  readonly #node: ShardNode;
  readonly #leading: (table: TableId) => Iterable<SlotShard>;

  constructor(node: ShardNode, leading: (table: TableId) => Iterable<SlotShard>) {
    this.#node = node;
    this.#leading = leading;
  }

  get committingSlot(): number {
    return this.#node.committingSlot;
  }

  useHost(host: ScriptHost): void {
    this.#node.scripts = host;
  }

  useCursors(cursors: ScanCursors): void {
    this.#node.cursors = cursors;
  }

  hold({ table, slot }: { table: TableId; slot: number }, reach: TableReach): HeldTable {
    const node = this.#node;
    // A reply that found a key expired may need a log entry with a later time (replica/leaderships.ts).
    // Append those entries now, because that is impossible while the table is held.
    if (node.leaderships.isInUse) node.leaderships.logExpiries();
    let nowMs = 0;
    for (const shard of this.#leading(table)) nowMs = Math.max(nowMs, shard.nowMs());
    const lastingStamp = { nowMs, seed: node.deps.seeds.nextUint32(), level: node.deps.level(), mayMiss: false };
    const home = present(node.findSlot(table, slot), "the slot of a held call");
    const run = new TableRun(node, home, { reach, lastingStamp });
    const version = this.#versionOf(table);
    const isIntact = () => this.#versionOf(table) === version;
    const commit = (receipt: Receipt | undefined) => {
      assert(isIntact(), "a lasting run is committed on the data that it began with");
      node.leaderships.admitHeldExpiries(table);
      run.commit(receipt);
    };
    node.heldTables.add(table);
    return {
      run,
      get isIntact() {
        return isIntact();
      },
      commitIn: (replies, work) => {
        node.finished = { replies, commit };
        try {
          return work();
        } finally {
          node.finished = undefined;
        }
      },
      release: () => {
        void run.rollback();
        node.heldTables.delete(table);
      },
    };
  }

  #versionOf(table: TableId): string {
    let [ledCount, sum] = [0, 0];
    for (const { isLeading, state, interruptionCount } of this.#leading(table)) {
      if (isLeading) ledCount++;
      sum += state.index + interruptionCount;
    }
    return `${ledCount}:${sum}`;
  }
}
