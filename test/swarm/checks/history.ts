/**
 * Checks the history of operations on a list against the list's final contents. Pure. A write appends a unique number and returns
 * the list's length, and a read returns the last number. Each reply therefore identifies a position in the list.
 */

export interface Operation {
  readonly kind: "write" | "read";
  /** The node that the client sent the operation to. */
  readonly node: string;
  readonly key: string;
  readonly sentMs: number;
  readonly endedMs: number;
  /** `refused` and `unknown` stand for error replies. `broken` means that the connection ended without a reply. */
  readonly outcome: "done" | "refused" | "unknown" | "broken";
  /** The number that was appended or read. A read of an empty list has 0. */
  readonly value: number;
  /** The list's length, as returned by a successful write. */
  readonly length?: number;
  readonly error?: string;
}

export interface Anomaly {
  /**
   * - `stale`: the operation missed a write that was acknowledged before it was sent and is in the final list. A stale write
   *   means that there were two leaders.
   * - `misplaced`: a write is not at the position that its reply gave.
   * - `undead`: a refused write took effect.
   */
  readonly kind: "lost" | "doubled" | "stale" | "misplaced" | "undead";
  readonly operation: Operation;
}

/** @param operations all operations on one list. @param list the list's final contents. */
export function findAnomalies(operations: readonly Operation[], list: readonly number[]): Anomaly[] {
  const places = new Map(list.map((value, index) => [value, index + 1]));
  const doubled = new Set(list.filter((value, index) => places.get(value) !== index + 1));
  const judge = ({ value, outcome, length }: Operation): Anomaly["kind"] | undefined => {
    if (doubled.has(value)) return "doubled";
    if (outcome === "refused" && places.has(value)) return "undead";
    if (outcome !== "done" || places.get(value) === length) return undefined;
    return places.has(value) ? "misplaced" : "lost";
  };
  const ofWrites = operations.flatMap((operation) => {
    const kind = operation.kind === "write" ? judge(operation) : undefined;
    return kind === undefined ? [] : [{ kind, operation }];
  });
  return [...ofWrites, ...findStale(operations, places).map((operation) => ({ kind: "stale" as const, operation }))];
}

function findStale(operations: readonly Operation[], places: ReadonlyMap<number, number>): Operation[] {
  const done = operations.filter(({ outcome }) => outcome === "done").toSorted((a, b) => a.sentMs - b.sentMs);
  const writes = done.filter(({ kind }) => kind === "write").toSorted((a, b) => a.endedMs - b.endedMs);
  const lengths = new Map(writes.map(({ value, length }) => [value, length]));
  // Returns an upper bound on how many elements of the final list the operation saw. The bound is infinite for a read of a value
  // that was neither acknowledged nor kept, because its position is unknown.
  const countSeen = ({ kind, value }: Operation) => {
    const before = (lengths.get(value) ?? Number.POSITIVE_INFINITY) - 1;
    if (kind === "write") return before;
    return value === 0 ? 0 : (places.get(value) ?? before);
  };
  let [next, dueCount] = [0, 0];
  return done.filter((operation) => {
    for (let write = writes[next]; write !== undefined && write.endedMs < operation.sentMs; write = writes[++next])
      dueCount = Math.max(dueCount, places.get(write.value) ?? 0);
    return countSeen(operation) < dueCount;
  });
}

/** Returns the longest gap between two acknowledged writes to the same list. The operations must be sorted by `endedMs`. */
export function findLongestPauseMs(operations: readonly Operation[]): number {
  const lastMs = new Map<string, number>();
  let longestMs = 0;
  for (const { kind, outcome, key, endedMs } of operations) {
    if (kind !== "write" || outcome !== "done") continue;
    longestMs = Math.max(longestMs, endedMs - (lastMs.get(key) ?? endedMs));
    lastMs.set(key, endedMs);
  }
  return longestMs;
}

/** The error replies by their kind, as in `3 outcome unknown, 1 OOM`. */
export function describeErrors(operations: readonly Operation[]): string {
  const failed = operations.filter(({ outcome }) => outcome === "refused" || outcome === "unknown");
  const kindOf = ({ outcome, error }: Operation) => (outcome === "unknown" ? "outcome unknown" : error?.split(" ")[0]);
  return [...Map.groupBy(failed, kindOf)].map(([kind, all]) => `${all.length} ${kind}`).join(", ") || "0";
}
