/** A table's `readOnly`: when nodes enforce it, and what the managers report about it. Pure. */

import { z } from "zod";
import { countSchema } from "../schemas.ts";
import type { TopologyTable } from "../topology/topology.ts";

/**
 * Whether the table refuses writes, because it is a standby or `readOnly`.
 * `readOnly` does not apply during a restore, so that the restore can finish. Other clients are locked out meanwhile.
 */
export function refusesWrites({ readOnly, isRestoring, standby }: TopologyTable): boolean {
  return standby !== undefined || (readOnly === true && isRestoring !== true);
}

export const readOnlyStatusSchema = z.object({
  /**
   * How far a change of `readOnly` has taken effect.
   * - `Applying`: some node may still accept writes, or some follower may lack the last writes.
   * - `Enforced`: no node accepts writes, and the followers have all earlier writes.
   * - `Lifting`: `readOnly` was removed, but some node may still refuse writes.
   */
  state: z.enum(["Applying", "Enforced", "Lifting"]),
  /** When the state became `Enforced`, in ms since 1970. */
  sinceMs: countSchema.optional(),
  /** A human-readable description of what `Applying` or `Lifting` is waiting for. */
  waitsFor: z.string().optional(),
});
export type ReadOnlyStatus = z.infer<typeof readOnlyStatusSchema>;

/** Describes the status, for example as `becoming read-only: waiting for demo-nodes-1 to store the change`. */
export function describeReadOnly({ state, waitsFor }: ReadOnlyStatus): string {
  if (state === "Enforced") return "read-only";
  return `becoming ${state === "Applying" ? "read-only" : "writable"}: waiting for ${waitsFor}`;
}
