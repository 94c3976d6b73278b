/** What a row of the table of faults consists of. */

import type { Outage } from "../checks/episode.ts";
import type { Situation, TablePromise } from "../checks/promises.ts";
import type { ListProblems } from "../checks/verdict.ts";
import type { Load } from "../clients/load.ts";
import type { Equipment } from "../cluster/node-limits.ts";
import type { SwarmCluster } from "../cluster/swarm-cluster.ts";
import type { Dice } from "../plan/dice.ts";
import type { Step } from "../plan/plan.ts";
import type { Setup, TableSettings } from "../plan/setup.ts";

/** What a fault can use while it runs. */
export interface Scene {
  readonly cluster: SwarmCluster;
  readonly load: Load;
  readonly step: Step;
  readonly dice: Dice;
  /** The node that the step chose, such as `node-1`. */
  readonly victim: string;
  /** The other nodes, in a random order. */
  readonly others: readonly string[];
  /** Declares processes whose own clients cannot expect anything, and which may be killed. */
  hit(...processes: readonly string[]): void;
  /** A fault adds the nodes whose own clients cannot expect anything for only a part of the step. */
  readonly outages: Outage[];
  /** A fault adds the numbers that must have reached the followers. */
  readonly replicated: Set<number>;
  /** Declares a node whose files are damaged. */
  damage(node: string): void;
  /** Declares that a table was deleted or flushed, so that its sequences are empty. */
  forget(table: string): void;
  /** Lets the clients run. */
  wait(lengthMs: number): Promise<void>;
  /** Waits until `listProblems` returns nothing, and records a violation if that does not happen. */
  expect(what: string, listProblems: ListProblems): Promise<boolean>;
  /** Records a violation. */
  fail(what: string, problem: string): void;
  /** Prints a detail that the plan does not have. */
  note(text: string): void;
}

export interface Fault {
  /** Whether the manual promises anything about this fault in that setup, for the step's table. Default: yes. */
  isPossible?(setup: Setup, table: string): boolean;
  /** Selects the tables for which the fault is hardest. Most steps hit a leader of such a table. */
  readonly prefers?: (table: TableSettings) => boolean;
  /** The fault deletes all keys of the step's table. */
  readonly emptiesTable?: true;
  /** It may begin while a table is being edited, or while an errand runs. */
  readonly overlapsEdits?: true;
  /** The fault may begin while an errand runs, although it overlaps no edit. */
  readonly overlapsErrands?: true;
  /** The fault needs a low rate of writes, so the busy clients and the cache's writer hold back. */
  readonly needsCalm?: true;
  /** What the nodes of a seed with this fault must have from their start. */
  readonly needs?: keyof Equipment;
  /** The beginnings of the error replies that it may cause, beside those of an unavailable slot. */
  readonly errors?: readonly string[];
  promise(situation: Situation): TablePromise;
  /** Afterwards the fault lasts for the step's length and until the promised tables serve. `SwarmCluster.heal` then ends it. */
  begin(scene: Scene): Promise<void> | void;
  /** Undoes what `SwarmCluster.heal` does not. */
  end?(scene: Scene): Promise<void> | void;
}
