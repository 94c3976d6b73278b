/** The result of `pika verify` for one slot, and the logic that identifies the faulty replicas. */

export type ReplicaFinding =
  | { readonly result: "hashed"; readonly keyCount: number; readonly hash: string }
  | { readonly result: "damaged" | "notCompared"; readonly reason: string };

export type ReplicaResult = ReplicaFinding & { readonly node: string; readonly isLeader: boolean };

export interface SlotVerdict {
  readonly slot: number;
  /** The outcome for the slot. `read` means that the table has only one replica, which was read without an error. */
  readonly result: "equal" | "read" | "different" | "damaged" | "notCompared";
  /** The log index at which the replicas were hashed, or null if the leader did not report its log position. */
  readonly index: number | null;
  readonly replicas: readonly ReplicaResult[];
  /** The nodes whose hash differs from the majority's. Empty unless more than half of the hashed replicas agree. */
  readonly minority: readonly string[];
  /** How many replicas the slot lacks, compared with the table's replica count. */
  readonly missingCount: number;
}

export function judgeSlot(
  found: Pick<SlotVerdict, "slot" | "index" | "replicas">,
  wantedReplicaCount: number,
): SlotVerdict {
  const { replicas } = found;
  const hashed = replicas.filter((replica) => replica.result === "hashed");
  const groups = [...Map.groupBy(hashed, ({ hash }) => hash).values()];
  const majority = groups.find(({ length }) => 2 * length > hashed.length) ?? hashed;
  const minority = hashed.filter((replica) => !majority.includes(replica)).map(({ node }) => node);
  const missingCount = Math.max(0, wantedReplicaCount - replicas.length);
  let result: SlotVerdict["result"] = replicas.length === 1 ? "read" : "equal";
  if (groups.length > 1) result = "different";
  else if (replicas.some((replica) => replica.result === "damaged")) result = "damaged";
  else if (hashed.length < replicas.length || missingCount > 0) result = "notCompared";
  return { ...found, result, minority, missingCount };
}

export function isSound({ result }: SlotVerdict): boolean {
  return result === "equal" || result === "read";
}
