/** Finds the entries that a standby has applied beyond a moment, by walking back from its positions. */

import { Argv } from "../../../node/base/argv.ts";
import {
  ENTRY_HEADER_BYTES,
  EntryHeader,
  FIELD_EXPIRY_SEED,
  hasCommands,
  readCommand,
  readHeader,
  viewOf,
} from "../../../node/binlog/entry.ts";
import { isGrouped } from "../../../node/binlog/group-link.ts";
import { hasReplayRule } from "../../../node/meta/replay-rules.ts";
import { readBackwards } from "../../archive/backward-log.ts";
import { type LogPosition, runContains } from "../../archive/core/chain.ts";
import type { MomentPlace } from "../../archive/core/named-place.ts";
import { LOG_MARGIN_MS } from "../../archive/log-reader.ts";
import { entriesOfRun, type unpackLog } from "../../archive/objects.ts";
import type { StoreCall } from "../../store/object-store.ts";
import type { Standing } from "../ports.ts";
import type { SourceLog } from "./source-log.ts";

export interface LaterQuery {
  readonly positions: Standing["positions"];
  readonly moment: Pick<MomentPlace, "timeMs" | "ends">;
  /** The key of the log object at which the backward search starts. In every slot, it must reach at least as far as `positions`. */
  readonly from: string;
  /** The search ends at the first entry for which this returns true. */
  readonly isWanted?: (body: Buffer, header: EntryHeader) => boolean;
}

export interface LaterEntries {
  /**
   * Each slot's position, moved back to before any entries that are later than the moment.
   * A slot without such entries keeps the same object as in the query, so callers can compare with `===`.
   */
  readonly positions: Standing["positions"];
  /** The time of the newest entry found after the moment, or 0 if there is none. */
  readonly lastMs: number;
  readonly wanted?: { readonly slot: number; readonly timeMs: number };
}

/**
 * Whether the log entry is a client's write.
 * An HDEL with which the leader removes expired hash fields does not count. Even a read-only table logs those.
 * FIELD_EXPIRY_SEED identifies them. In a log from before that seed, any entry that is just one HDEL is taken for an expiry.
 */
export function isNoExpiry(buf: Buffer, header: EntryHeader): boolean {
  if (!hasCommands(buf)) return false;
  if (header.count !== 1 || isGrouped(buf)) return true;
  if (hasReplayRule(header.level, "markedFieldExpiries") && header.seed !== FIELD_EXPIRY_SEED) return true;
  const argv = new Argv();
  const end = readCommand({ buf }, { at: ENTRY_HEADER_BYTES, end: buf.length }, argv);
  return end < 0 || argv.text(0) !== "HDEL";
}

export async function findLaterEntries(log: SourceLog, query: LaterQuery, call: StoreCall): Promise<LaterEntries> {
  const { moment, from, isWanted } = query;
  const { timeMs, ends } = moment;
  const positions = [...query.positions];
  const isLater = (slot: number, index: number, entryMs: number): boolean =>
    ends === undefined ? entryMs > timeMs : index > (ends[slot]?.position.index ?? 0);
  const mayHaveMore = (): boolean =>
    positions.some((own, slot) => own && isLater(slot, own.index, Number.POSITIVE_INFINITY));
  let lastMs = 0;
  if (!mayHaveMore()) return { positions, lastMs };
  const entry = new EntryHeader();
  const afterMs = ends === undefined ? timeMs : timeMs - LOG_MARGIN_MS;
  for await (const { key, header } of readBackwards(log, { from, afterMs }, call)) {
    let unpacked: Awaited<ReturnType<typeof unpackLog>> | undefined;
    for (const [at, run] of [...header.runs.entries()].reverse()) {
      const { slot, previous } = run;
      const own = positions[slot];
      if (own === undefined || !runContains(run, own) || !isLater(slot, own.index, run.lastMs)) continue;
      unpacked ??= await log.cache.unpack(key, { ...call, keepsAfterMs: timeMs });
      const bodies = [...entriesOfRun({ key, bytes: unpacked.runs[at] as Buffer }).take(own.index - previous.index)];
      for (const body of bodies.reverse()) {
        readHeader(viewOf(body), 0, entry);
        if (!isLater(slot, entry.index, entry.nowMs)) break;
        lastMs = Math.max(lastMs, entry.nowMs);
        if (isWanted?.(body, entry)) return { positions, lastMs, wanted: { slot, timeMs: entry.nowMs } };
        const before: LogPosition = { term: entry.term, index: entry.index - 1, crc: entry.previousCrc };
        positions[slot] = before.index === previous.index ? previous : before;
      }
    }
    if (!mayHaveMore()) break;
  }
  return { positions, lastMs };
}
