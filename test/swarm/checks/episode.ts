/** The data that is recorded during one step, and passed to the checks. */

import type { Operation } from "./history.ts";
import type { TablePromise } from "./promises.ts";

/** One recorded read or write. The inherited field `node` is the number of the node that the client was connected to. */
export interface SwarmOperation extends Operation {
  /** The name of the PikaTable. */
  readonly table: string;
  readonly mayReadStale: boolean;
  /** Whether the workload found the reply to be inconsistent. `error` then has the details. */
  readonly isWrong?: boolean;
  /** Whether the operation includes a blocking pop. A node closes the connection of a pop whose outcome is unknown. */
  readonly isPop?: boolean;
}

/** The numbers of each sequence, by its key. */
export type Contents = ReadonlyMap<string, readonly number[]>;

export interface CachedRead {
  readonly client: string;
  readonly key: string;
  readonly value: number;
}

export interface SequenceState {
  readonly table: string;
  readonly key: string;
  readonly expires: boolean;
  /** The sequence's numbers before and after the step. Both are read while no client writes. */
  readonly before: readonly number[];
  readonly after: readonly number[];
}

/** A counter that began the step at 0. Each write to its key adds 1. */
export interface CounterState {
  readonly table: string;
  readonly key: string;
  readonly count: number;
}

/** A period during which a node is down for a restart. */
export interface Outage {
  /** The node's process name, such as `node-1`. */
  readonly node: string;
  readonly sinceMs: number;
  untilMs: number;
}

export interface Episode {
  readonly startMs: number;
  /** When a process was first starved of CPU in this step, or Infinity. From that time on, any table may see errors. */
  readonly starvedMs: number;
  /** The operations of this step. The operations on each key are in the order in which they ended. */
  readonly operations: readonly SwarmOperation[];
  /** Maps each number to the time at which its write ended, in this step or an earlier one. */
  readonly writtenMs: ReadonlyMap<number, number>;
  readonly sequences: readonly SequenceState[];
  readonly counters: readonly CounterState[];
  /** Each table's guarantees in this step, by the name of its PikaTable. */
  readonly promises: ReadonlyMap<string, TablePromise>;
  /** The processes that the step killed, stopped, paused or cut off. Clients that are connected to them may see errors. */
  readonly hit: readonly string[];
  readonly outages: readonly Outage[];
  /** The step's heavy write, if it has one. Only the check for unknown outcomes reads it. */
  readonly errand?: SwarmOperation | undefined;
  /** Whether a leader's log may have lacked recent receipts in this step, as after a snapshot. */
  readonly hasReceiptGap: boolean;
  /** Prefixes of the additional error replies that this step's fault or edit may cause. */
  readonly extraErrors: readonly string[];
  /** The numbers that are known to have reached the followers. Losing one of them is always a violation. */
  readonly replicated: ReadonlySet<number>;
  /** The numbers in lost-writes files. */
  readonly saved: ReadonlySet<number>;
  /** The processes that exited during the step without being stopped by `pika up`. */
  readonly exits: readonly { readonly name: string; readonly how: string }[];
  /** Each node's peak memory use, as a fraction of its limit. Empty if the nodes have no limit. */
  readonly memoryShares: ReadonlyMap<string, number>;
  /** How often each node found that a record sent to warm its cache differs from the record in its own database. */
  readonly warmingMismatches: ReadonlyMap<string, number>;
  /** The nodes whose files were damaged, which may exit with an error. */
  readonly damaged: readonly string[];
}
