/**
 * Counts, shifts or drops the expiries in a sealed slot of a standby that is being promoted.
 * This happens before the slot's time jumps from the time of its last cut to the present.
 * The slot stores the progress, so any leader can continue. The `ExpiryMode` of the first call applies to all later calls.
 */

import { DATABASE_COUNT } from "../../meta/tables/databases.ts";
import type { ExpiryMode } from "../../meta/tables/expiry-modes.ts";
import type { ShardNode } from "../shard-node.ts";
import type { OwnEntries } from "./own-entries.ts";
import { refusal } from "./refusal.ts";
import { decodeRetiming, encodeRetiming, type RetimingRecord } from "./retiming-record.ts";
import { RetimingStep, startOf } from "./retiming-step.ts";
import type { RetimingStatus } from "./standby-slot.ts";

/** `retime` returns after about this long, even if expiries remain. The caller then calls it again. */
const CALL_MS = 1000;

interface Request {
  /** The key of the progress record in the internal database. */
  readonly key: Buffer;
  readonly mode: ExpiryMode;
  readonly momentMs: number;
}

/** @throws OperatingError NoRoom, and those of OwnEntries. */
export async function retime(
  own: OwnEntries,
  { key, mode, momentMs }: Request,
  node: ShardNode,
): Promise<RetimingStatus> {
  const { clock, refuseForRoom } = node.deps;
  const stored = await own.read(key);
  const start = { mode, opensMs: Math.round(clock.wallMs()), keyCount: 0, fieldCount: 0, position: startOf(0) };
  let record: RetimingRecord = stored === undefined ? start : decodeRetiming(stored);
  const wasDone = record.position.database >= DATABASE_COUNT;
  for (let isOver = wasDone, endMs = clock.monotonicMs() + CALL_MS; !isOver;) {
    if (own.pace.isOver()) await own.pace.nextSlice();
    const before = record;
    const { after, commands } = await own.inspect((data) => {
      data.tx.database = before.position.database;
      // Mode `keep` only counts. Skip a database without expiries, so that counting does not prolong the promotion.
      if (before.mode === "keep" && data.tx.expiringCount() === 0 && data.nextExpiryMs > before.opensMs)
        return { after: { ...before, position: startOf(before.position.database + 1) }, commands: [] };
      const step = new RetimingStep(data.tx, before, momentMs);
      return { after: step.run(), commands: step.commands };
    });
    record = after;
    isOver = record.position.database >= DATABASE_COUNT || clock.monotonicMs() >= endMs;
    const noRoom = commands.length > 0 ? refuseForRoom() : undefined;
    if (noRoom !== undefined) throw refusal("NoRoom", `the leader cannot ${record.mode} expiries: ${noRoom}`);
    if (commands.length > 0 || isOver) await own.write({ commands, set: [{ key, value: encodeRetiming(record) }] });
  }
  return { wasDone, keyCount: record.keyCount, fieldCount: record.fieldCount };
}
