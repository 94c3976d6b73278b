/** The interfaces for defining a fault. faults.ts lists all faults. */

import type { Outage } from "../checks/episode.ts";
import type { Situation, TablePromise } from "../checks/promises.ts";
import type { ListProblems } from "../checks/verdict.ts";
import type { Load } from "../clients/load.ts";
import type { Equipment } from "../cluster/node-limits.ts";
import type { SwarmCluster } from "../cluster/swarm-cluster.ts";
import type { Dice } from "../plan/dice.ts";
import type { Step } from "../plan/plan.ts";
import type { Setup, Spec, TableSettings } from "../plan/setup.ts";

/** The context that a fault receives while it runs. */
export interface Scene {
  readonly cluster: SwarmCluster;
  readonly load: Load;
  readonly step: Step;
  readonly dice: Dice;
  /** The node that the step targets, such as `node-1`. */
  readonly victim: string;
  /** The other nodes, in a random order. */
  readonly others: readonly string[];
  /** Declares the processes that the fault hits. The checks allow them to be killed, and their own clients to see errors. */
  hit(...processes: readonly string[]): void;
  /** A fault adds an entry here when a node is down for only part of the step. The node's clients may see errors in that time. */
  readonly outages: Outage[];
  /** A fault adds the written numbers that must have reached the followers. Losing one of them is always a violation. */
  readonly replicated: Set<number>;
  /** Declares that the fault damages this node's files, so the node may exit with an error. */
  damage(node: string): void;
  /** Declares that a table was deleted or flushed, so that its sequences are empty. */
  forget(table: string): void;
  /** Sleeps for `lengthMs` while the clients keep running. */
  wait(lengthMs: number): Promise<void>;
  /** Polls `listProblems` until it returns an empty list. On a timeout, records a violation and returns false. */
  expect(what: string, listProblems: ListProblems): Promise<boolean>;
  /** Records a violation. */
  fail(what: string, problem: string): void;
  /** Prints a detail that the printed plan does not show, such as a random choice of the fault. */
  note(text: string): void;
}

export interface Fault {
  /** Whether the fault may be drawn for this setup and target table, which requires a guarantee in the manual. Default: true. */
  isPossible?(setup: Setup, table: string): boolean;
  /** Values of PikaCluster fields, by path, that a seed with this fault gets. Without them, `isPossible` would rarely hold. */
  readonly clusterValues?: Spec;
  /** Selects the tables for which the fault is hardest. Most steps hit a leader of such a table. */
  readonly prefers?: (table: TableSettings) => boolean;
  /** The fault deletes all keys of the step's table. */
  readonly emptiesTable?: true;
  /** Whether the fault may begin during an edit of a table, or during an errand (a heavy write). */
  readonly overlapsEdits?: true;
  /** Whether the fault may begin during an errand (a heavy write). Only needed without `overlapsEdits`. */
  readonly overlapsErrands?: true;
  /** Whether the fault needs a low write rate. The busy clients then slow down, and nothing writes to the cache table. */
  readonly needsCalm?: true;
  /** The volumes or cgroups that the fault needs. They are created before the seed's nodes start. */
  readonly needs?: keyof Equipment;
  /** Prefixes of the error replies that the fault may cause, in addition to the usual errors for an unavailable slot. */
  readonly errors?: readonly string[];
  /**
   * Whether a forwarded write may end as `outcome unknown` even at a node that the fault does not hit.
   * With `target`, that holds only for the step's table.
   */
  readonly hidesOutcomes?: "all" | "target";
  promise(situation: Situation): TablePromise;
  /**
   * Injects the fault. After this returns, the fault lasts for the step's `lengthMs`, and then until all tables with `mustServe`
   * serve their clients. `SwarmCluster.heal` then ends it.
   */
  begin(scene: Scene): Promise<void> | void;
  /** Undoes the parts of the fault that `SwarmCluster.heal` does not undo. */
  end?(scene: Scene): Promise<void> | void;
}
