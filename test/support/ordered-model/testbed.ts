/** The interface through which the model's client uses a cluster. It is implemented for the simulation and for real processes. */

import type { Prng } from "../../../node/base/prng.ts";
import type { Decoded } from "../clients/reply-decoder.ts";

export type Commands = readonly (readonly string[])[];

/** The clock, the random numbers, the counters and the trace of a test run. */
export interface World {
  readonly random: Prng;
  /** The time since the start of the run. */
  readonly nowMs: number;
  pick<T>(list: readonly T[]): T;
  count(what: string): void;
  note(text: string, details?: object): void;
}

export interface Testbed {
  readonly world: World;
  /** The time on the nodes' wall clocks at the start of the run. */
  readonly epochMs: number;
  readonly shape: {
    readonly slots: number;
    readonly leaders: "Spread" | "Together";
    /** The split keys of a Range table. Undefined for a table that is partitioned by hash. */
    readonly splitKeys: readonly string[] | undefined;
  };
  /** Whether the table's spec enables ordered keys. */
  readonly isOrdered: boolean;
  /** Waits until the faults are over, the cluster has converged, and the table's status says that its index is complete. */
  settle(): Promise<void>;
  /** Sends a pipeline to any node, and returns the last reply. The reply is undefined if the connection broke. */
  request(commands: Commands): Promise<{ readonly node: string; readonly reply: Decoded | undefined }>;
  /**
   * Returns a text that changes whenever a slot gets a new leader. Only a cluster that may still balance its leaders after `settle`
   * needs this method.
   */
  readTerms?(): Promise<string>;
  /** Sends a pipeline in the background on another connection, and ignores its replies. */
  sendAside(commands: Commands): void;
}
