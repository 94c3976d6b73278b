/**
 * Estimates the share of the command thread that each slot takes on its leader (docs/decisions/0021-who-leads.md#leaders-by-load). Pure.
 * Commands that may be expensive are timed for their slot. Small commands are only counted, because timing would slow them down.
 * The untimed rest of a table's time is divided equally among the commands that this node executes, forwards or replays.
 */

import type { TableId } from "../meta/ids.ts";
import { MAX_LED_SHARES, type ThreadReport } from "../meta/reports/thread-report.ts";

const PERIOD_MS = 5000;
/**
 * The most thread time that is attributed to one small command.
 * Without this cap, a nearly idle table's background work would be attributed to its few commands.
 */
const MAX_SMALL_COMMAND_MS = 1;
/** A slot with a smaller share of the thread is not listed, and counts only in the total. */
const MIN_LISTED_PERCENT = 0.1;

/** A replica's work. The counters only grow. */
export interface ReplicaWork {
  /** Identifies the replica from one measurement to the next. */
  readonly id: number;
  readonly slot: number;
  readonly isLeader: boolean;
  readonly commandsPerSecond: number;
  readonly timedMs: number;
  /** The index of the last log entry that the replica has executed. */
  readonly index: number;
}

/** A table's work on this node. The counters only grow. */
export interface TableWork {
  readonly table: TableId;
  readonly isTogether: boolean;
  readonly chargedMs: number;
  /** The commands of this node's clients, wherever they ran. */
  readonly clientCommandCount: number;
  readonly replicas: readonly ReplicaWork[];
}

type LedShares = NonNullable<ThreadReport["led"]>;

export class SlotTimes {
  #last: { readonly nowMs: number; readonly tables: ReadonlyMap<TableId, TableWork> } | undefined;
  #shares: LedShares | undefined;

  /** Returns the share of the command thread that each led slot took in the last complete period. Undefined in the first period. */
  report(nowMs: number, listWork: () => Iterable<TableWork>): LedShares | undefined {
    const last = this.#last;
    if (last !== undefined && nowMs - last.nowMs < PERIOD_MS) return this.#shares;
    const tables = new Map([...listWork()].map((work) => [work.table, work]));
    this.#last = { nowMs, tables };
    if (last === undefined) return undefined;
    const all = [...tables.values()].flatMap((work) => {
      const before = last.tables.get(work.table);
      return before === undefined ? [] : divideTime(work, before, nowMs - last.nowMs);
    });
    const slots = all
      .filter(([, , percent]) => percent >= MIN_LISTED_PERCENT)
      .sort((a, b) => b[2] - a[2])
      .slice(0, MAX_LED_SHARES);
    this.#shares = {
      percent: roundPercent(all.reduce((sum, [, , percent]) => sum + percent, 0)),
      slots: slots.map(([table, slot, percent]) => [table, slot, roundPercent(percent)]),
    };
    return this.#shares;
  }
}

function divideTime(work: TableWork, before: TableWork, spanMs: number): LedShares["slots"] {
  const chargedMs = Math.min(spanMs, work.chargedMs - before.chargedMs);
  if (chargedMs <= 0) return [];
  const earlier = new Map(before.replicas.map((replica) => [replica.id, replica]));
  const led: { readonly slot: number; readonly count: number; readonly timedMs: number }[] = [];
  let [executedCount, replayedCount, timedMs] = [0, 0, 0];
  for (const replica of work.replicas) {
    const was = earlier.get(replica.id) ?? replica;
    const ownMs = Math.max(0, replica.timedMs - was.timedMs);
    const count = (replica.commandsPerSecond * spanMs) / 1000;
    timedMs += ownMs;
    executedCount += count;
    if (replica.isLeader) led.push({ slot: replica.slot, count, timedMs: ownMs });
    else replayedCount += Math.max(0, replica.index - was.index);
  }
  const handledCount = Math.max(executedCount, work.clientCommandCount - before.clientCommandCount) + replayedCount;
  const commandMs = Math.min(MAX_SMALL_COMMAND_MS, Math.max(0, chargedMs - timedMs) / Math.max(1, handledCount));
  const timedShare = timedMs > chargedMs ? chargedMs / timedMs : 1;
  const shares = led.map(({ slot, count, timedMs: ownMs }): LedShares["slots"][number] => [
    work.table,
    slot,
    (100 * (timedShare * ownMs + count * commandMs)) / spanMs,
  ]);
  return work.isTogether ? [[work.table, 0, shares.reduce((sum, [, , percent]) => sum + percent, 0)]] : shares;
}

function roundPercent(percent: number): number {
  return Math.round(10 * percent) / 10;
}
