/**
 * Decides whether a source still has every write that the import may have copied from it. If it has not, the target may hold
 * the only copy of those writes. Pure. The format is in docs/formats/import-state.md.
 */

import { z } from "zod";

const count = z.int().nonnegative();

const masterSchema = z.object({
  /** `host:port`, for messages. */
  name: z.string(),
  runId: z.string(),
  /** Empty before Redis 4. */
  replicationId: z.string(),
  /** `master_repl_offset`. Absent if the master has no replication backlog, because writes then do not advance it. */
  offset: count.optional(),
  /** The replication id that this master has continued, after a promotion or from a save, and the offset that it had of it. */
  origin: z.object({ replicationId: z.string(), offset: count }).optional(),
});
export type MasterHistory = z.infer<typeof masterSchema>;

/** A row of PIKA HISTORY. The origin is the log's last entry at the moment when the slot's leader began to lead. */
export const slotHistorySchema = z.tuple([count, count, count, count, count, count]);
type SlotHistory = [
  slot: number,
  term: number,
  lastTerm: number,
  index: number,
  originTerm: number,
  originIndex: number,
];

export const sourceHistorySchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("masters"), masters: z.array(masterSchema) }),
  /** `isDurable`: the table is synchronous or consistent, so an automatic failover undoes nothing that a client has read. */
  z.object({
    kind: z.literal("table"),
    tableId: z.string(),
    isDurable: z.boolean(),
    slots: z.array(slotHistorySchema),
  }),
  /** The source does not show its history to this user. */
  z.object({ kind: z.literal("hidden") }),
]);
export type SourceHistory = z.infer<typeof sourceHistorySchema>;
type TableHistory = Extract<SourceHistory, { kind: "table" }>;

const UNKNOWN_INDEX = Number.MAX_SAFE_INTEGER;

/** Converts a row of PIKA LOGS, which has no origin. It proves that a leader is the same, and nothing about a new one. */
export function toSlotHistory([slot, term, index]: readonly [number, number, number, ...number[]]): SlotHistory {
  return [slot, term, term, index, term, UNKNOWN_INDEX];
}

export interface KnownHistory {
  readonly history: SourceHistory;
  /** Whether the import has copied nothing from beyond the history's positions. After a crash, it may have. */
  readonly isComplete: boolean;
}

/** Returns a phrase that says why the source may lack a write of `known`, or undefined if `now` proves that it has them all. */
export function findBreak({ history: known, isComplete }: KnownHistory, now: SourceHistory): string | undefined {
  if (known.kind === "table" && now.kind === "table") return findTableBreak(known, now, isComplete);
  if (known.kind === "masters" && now.kind === "masters") {
    const ended = known.masters.find((former) => !now.masters.some((master) => continues(former, master, isComplete)));
    return ended && `the source at ${ended.name} has restarted or was replaced, and may have lost writes`;
  }
  const isHidden = known.kind === "hidden" || now.kind === "hidden";
  return isHidden ? "the source does not show whether it has lost writes" : "the source is another server";
}

/** Whether both histories have the same masters, or the same leaders' terms. */
export function hasSameLeaders(one: SourceHistory, other: SourceHistory): boolean {
  return describeLeaders(one) === describeLeaders(other);
}

export function isSameMaster(one: MasterHistory, other: MasterHistory): boolean {
  return one.runId === other.runId && one.replicationId === other.replicationId;
}

function describeLeaders(history: SourceHistory): string {
  if (history.kind === "hidden") return "";
  if (history.kind === "table") return history.slots.map(([slot, term]) => `${slot} ${term}`).join();
  return history.masters
    .map(({ runId, replicationId }) => `${runId} ${replicationId}`)
    .sort()
    .join();
}

function continues(former: MasterHistory, master: MasterHistory, isComplete: boolean): boolean {
  const { origin } = master;
  // A process that was never promoted has only its own writes. It gets a new id when its first replica connects.
  if (isSameMaster(former, master) || (former.runId === master.runId && origin === undefined)) return true;
  const neededOffset = (isComplete ? former.offset : undefined) ?? Number.POSITIVE_INFINITY;
  return origin?.replicationId === former.replicationId && origin.offset >= neededOffset;
}

function findTableBreak(known: TableHistory, now: TableHistory, isComplete: boolean): string | undefined {
  if (known.tableId !== now.tableId || known.slots.length !== now.slots.length) return "the source is another table";
  for (const [at, former] of known.slots.entries()) {
    const verdict = judgeSlot(former, now.slots[at] as SlotHistory);
    if (verdict === "lost") return `slot ${former[0]} of the source has lost its last writes`;
    const isProven = verdict === "unchanged" || (verdict === "kept" && isComplete);
    if (!isProven && !(known.isDurable && now.isDurable)) {
      return `slot ${former[0]} of the source has changed its leader, and may have lost writes`;
    }
  }
  return undefined;
}

/** `unknown` means that the slot has had a further leader in between, whose origin nobody remembers. */
function judgeSlot(former: SlotHistory, now: SlotHistory): "unchanged" | "kept" | "lost" | "unknown" {
  const [, formerTerm, formerLastTerm, formerIndex, ...formerOrigin] = former;
  const [, term, , index, originTerm, originIndex] = now;
  if (index < formerIndex || term < formerTerm) return "lost";
  // A node that was restored from a copy of its volume can lead in the same term again, from another origin.
  const hasSameOrigin = formerOrigin[0] === originTerm && formerOrigin[1] === originIndex;
  if (term === formerTerm)
    return hasSameOrigin || [formerOrigin[1], originIndex].includes(UNKNOWN_INDEX) ? "unchanged" : "lost";
  if (originIndex < formerIndex) return "lost";
  if (originTerm > formerTerm) return "unknown";
  return originTerm === formerTerm || originTerm === formerLastTerm ? "kept" : "lost";
}
