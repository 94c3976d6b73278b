/** What the model's client needs of a cluster. The simulation provides it, and so do real processes. */

import type { Prng } from "../../../node/base/prng.ts";
import type { Decoded } from "../clients/reply-decoder.ts";

export type Commands = readonly (readonly string[])[];

/** Time, chance and the record of a run. */
export interface World {
  readonly random: Prng;
  /** Since the start of the run. */
  readonly nowMs: number;
  pick<T>(list: readonly T[]): T;
  count(what: string): void;
  note(text: string, details?: object): void;
}

export interface Testbed {
  readonly world: World;
  /** What the nodes' wall clocks showed at the start of the run. */
  readonly epochMs: number;
  readonly shape: {
    readonly slots: number;
    readonly leaders: "Spread" | "Together";
    /** Of a Range table. */
    readonly splitKeys: readonly string[] | undefined;
  };
  /** What the table's spec says. */
  readonly isOrdered: boolean;
  /** Waits until the faults are over, the cluster has converged, and the table's status says that its index is complete. */
  settle(): Promise<void>;
  /** Sends a pipeline to any node, and gives the last reply. That is undefined if the connection broke. */
  request(commands: Commands): Promise<{ readonly node: string; readonly reply: Decoded | undefined }>;
  /** Sends a pipeline soon on another connection, and ignores its replies. */
  sendAside(commands: Commands): void;
}
