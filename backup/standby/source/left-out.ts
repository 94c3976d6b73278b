/**
 * Finds the archived writes that a promotion to the latest moment cannot apply.
 * All slots must stop at the same moment. So if one slot's archived log ends early, the other slots' later writes are left out.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import { comparePositions } from "../../../node/meta/api/backup-moment.ts";
import { nameSome } from "../../archive/catalog.ts";
import { isSamePosition } from "../../archive/core/chain.ts";
import { orDamage } from "../../archive/documents.ts";
import type { LogHeader } from "../../archive/objects.ts";
import type { StoreCall } from "../../store/object-store.ts";
import type { Standing } from "../ports.ts";
import { findLaterEntries, isNoExpiry } from "./later-entries.ts";
import type { SourceLog } from "./source-log.ts";

export interface LeftOutQuery {
  /** Where the promotion ends. */
  readonly reached: Standing;
  /** The archive's newest log object. */
  readonly newest: { readonly key: string; readonly header: LogHeader };
}

/**
 * Returns a message that names the slots whose archived writes the promotion leaves out, and the cause.
 * Returns undefined if the archive certainly has no client writes after `reached`.
 */
export async function findLeftOut(log: SourceLog, query: LeftOutQuery, call: StoreCall): Promise<string | undefined> {
  const { reached, newest } = query;
  const { slots } = newest.header;
  const ends = slots.map(({ position }, slot) => ({ position: reached.positions[slot] ?? position, baseMs: 0 }));
  const positions = slots.map(({ position }, slot) =>
    comparePositions(position, ends[slot]?.position ?? position) > 0 ? position : undefined,
  );
  const search = { positions, moment: { timeMs: reached.timeMs, ends }, from: newest.key, isWanted: isNoExpiry };
  const later = await orDamage(findLaterEntries(log, search, call));
  const left = later instanceof OperatingError || later.wanted !== undefined ? positions : later.positions;
  const ahead = ends.flatMap(({ position }, slot) => (isSamePosition(left[slot] ?? position, position) ? [] : slot));
  if (ahead.length === 0) return undefined;
  const untilMs = ahead.reduce((most, slot) => Math.max(most, slots[slot]?.timeMs ?? 0), 0);
  const early = slots.flatMap(({ timeMs, sinceMs }, slot) =>
    sinceMs === 0 || timeMs <= reached.timeMs ? String(slot) : [],
  );
  const cause = early.length > 0 ? `that of slot ${nameSome(early)} ends earlier or has a gap` : "it has a gap";
  return `the archive has the log of slot ${nameSome(ahead.map(String))} up to ${formatTime(untilMs)}, while ${cause}`;
}
