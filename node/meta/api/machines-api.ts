/** The messages of the manager's HTTP API about the machines that nodes run on (docs/operations/scale.md#replica-placement-and-moves, "Machines and zones"). */

import { z } from "zod";
import { countSchema, tableNameSchema, zoneSchema } from "../schemas.ts";

/** The longest name of a Kubernetes node. */
const MAX_MACHINE_LENGTH = 253;
export const machineSchema = z.string().min(1).max(MAX_MACHINE_LENGTH);

/** The zone of each machine whose zone is known. It applies to nodes that have no `zone` of their own. */
export const machineZonesSchema = z.record(machineSchema, zoneSchema);
export type MachineZones = z.infer<typeof machineZonesSchema>;

/** A table with colocated replicas: the failure of one machine or zone can take down several replicas of the same slot. */
const colocationSchema = z.object({
  /** `TooFewMachines`, `SharedMachine` or `SharedZone`. Later versions may add others. */
  reason: z.string(),
  table: tableNameSchema,
  slots: countSchema,
  /** The cause and the remedy. The text leaves out counts of slots, so that it does not change with each move. */
  text: z.string(),
});
export type Colocation = z.infer<typeof colocationSchema>;

export const replicaSpreadSchema = z.object({
  /** The number of machines that active nodes run on. */
  machines: countSchema,
  /** The number of known zones that active nodes run in. */
  zones: countSchema,
  /** Set if one of several machines runs more than half of the nodes. If that machine fails, no automatic failover is possible. */
  majorityMachine: machineSchema.optional(),
  /** Like `majorityMachine`, for a zone. */
  majorityZone: zoneSchema.optional(),
  /** The tables with colocated replicas, the most serious first. At most 20 are listed. */
  colocations: z.array(colocationSchema),
});
export type ReplicaSpread = z.infer<typeof replicaSpreadSchema>;

export interface Majority {
  readonly kind: "machine" | "zone";
  /** Where the majority of the nodes runs, as a phrase such as `on m1` or `in zone a`. */
  readonly place: string;
  /** The risk and the remedy. */
  readonly text: string;
}

/** The machine and the zone whose loss would stop automatic failover. */
export function listMajorities({ majorityMachine, majorityZone }: Partial<ReplicaSpread> = {}): Majority[] {
  const describe = (kind: string, name: string) =>
    `the ${kind} ${name} runs more than half of the nodes, so there is no automatic failover if it fails: spread the nodes over three or more ${kind}s`;
  const majorities: Majority[] = [];
  if (majorityMachine !== undefined) {
    const text = describe("machine", majorityMachine);
    majorities.push({ kind: "machine", place: `on ${majorityMachine}`, text });
  }
  if (majorityZone !== undefined) {
    const text = describe("zone", majorityZone);
    majorities.push({ kind: "zone", place: `in zone ${majorityZone}`, text });
  }
  return majorities;
}
