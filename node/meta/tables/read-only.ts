/** A table's `readOnly`: when nodes enforce it, and what the managers report about it. Pure. */

import { z } from "zod";
import { countSchema } from "../schemas.ts";
import type { TopologyTable } from "../topology/topology.ts";

/** The feature level that brought `readOnly`. */
export const READ_ONLY_LEVEL = 4;

/**
 * Whether the table refuses writes, because it is a standby or `readOnly`.
 * `readOnly` does not apply during a restore, so that the restore can finish. Other clients are locked out meanwhile.
 */
export function refusesWrites({ readOnly, isRestoring, standby }: TopologyTable): boolean {
  return standby !== undefined || (readOnly === true && isRestoring !== true);
}

export const readOnlyStatusSchema = z.object({
  /**
   * `Applying`: a node may still take writes, or a follower may lack some. `Enforced`: neither can happen any more.
   * `Lifting`: the table is no longer read-only, and a node may still refuse writes.
   */
  state: z.enum(["Applying", "Enforced", "Lifting"]),
  /** When the state became `Enforced`, in ms since 1970. */
  sinceMs: countSchema.optional(),
  /** A human-readable description of what `Applying` or `Lifting` is waiting for. */
  waitsFor: z.string().optional(),
});
export type ReadOnlyStatus = z.infer<typeof readOnlyStatusSchema>;

/** For example `becoming read-only: waiting for demo-nodes-1 to store the change`. */
export function describeReadOnly({ state, waitsFor }: ReadOnlyStatus): string {
  if (state === "Enforced") return "read-only";
  return `becoming ${state === "Applying" ? "read-only" : "writable"}: waiting for ${waitsFor}`;
}
