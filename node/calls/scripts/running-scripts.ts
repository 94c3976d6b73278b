/**
 * Tracks the scripts that run for longer than a turn, on this node and on peers.
 * Once a script's CPU time passes this node's threshold, this node answers BUSY to the table's clients.
 * Time that a script spends waiting, or on a stalled node, does not count.
 */

import type { ScriptKind } from "../../lua/sandbox.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import type { Routes } from "../routes.ts";
import type { TableView } from "../tables.ts";

export const NOT_BUSY = "NOTBUSY No scripts in execution right now.";

export interface ScriptTimes {
  /** When the script first started, on this node's monotonic clock. */
  readonly sinceMs: number;
  /** The CPU time that the script has used, as last reported by the node that runs it. */
  readonly usedMs: number;
}

export interface RunningScript extends ScriptTimes {
  readonly node: NodeId;
  readonly table: TableId;
  readonly slot: number;
  readonly kind: ScriptKind;
  readonly name: string;
  /** The command that started the script, truncated. */
  readonly command: readonly string[];
  /**
   * The number of the table's function libraries, for FUNCTION STATS.
   * It is saved here because the table cannot be read while the script runs.
   */
  readonly libraryCount: number;
  readonly functionCount: number;
}

export function busyText(kind: ScriptKind): string {
  return `BUSY Redis is busy running a script. You can only call ${kind === "eval" ? "SCRIPT" : "FUNCTION"} KILL or SHUTDOWN NOSAVE.`;
}

export class RunningScripts {
  /** Whether any long script is running. If not, commands skip all other checks of this class. */
  isAny = false;
  /** `busy-reply-threshold`. 0 disables BUSY replies. */
  thresholdMs = 5_000;
  readonly #routes: Routes;
  /** The long scripts that are running in the cluster. A node runs at most one per table. */
  #all: RunningScript[] = [];

  constructor(routes: Routes) {
    this.#routes = routes;
  }

  get own(): readonly RunningScript[] {
    return this.#all.filter(({ node }) => node === this.#routes.self);
  }

  add(script: RunningScript): void {
    this.remove(script.node, script.table);
    this.#all.push(script);
    this.isAny = true;
  }

  /** Removes a node's script in one table, or all its scripts if `table` is omitted. */
  remove(node: NodeId, table?: TableId): void {
    this.#all = this.#all.filter((one) => one.node !== node || (table !== undefined && one.table !== table));
    this.isAny = this.#all.length > 0;
  }

  /**
   * Returns a running script of the table. A peer's script counts only while that peer leads the script's slot, because a hung
   * node never reports that its script has ended.
   */
  find(table: TableId): RunningScript | undefined {
    const { self, table: routes } = this.#routes;
    return this.#all.find(
      (one) => one.table === table && (one.node === self || routes?.peerOf(table, one.slot) === one.node),
    );
  }

  /**
   * Returns the BUSY error that all of the table's commands get on this node, or undefined.
   * In a `Spread` table, a peer's script is ignored here, because it blocks only that peer's slots.
   */
  refusalFor(table: TableView): string | undefined {
    const isOne = table.isTogether || table.slots === 1;
    const script = isOne ? this.find(table.id) : this.own.find((one) => one.table === table.id);
    return script !== undefined && this.isBusy(script) ? busyText(script.kind) : undefined;
  }

  isBusy({ usedMs }: ScriptTimes): boolean {
    return this.thresholdMs > 0 && usedMs >= this.thresholdMs;
  }
}
