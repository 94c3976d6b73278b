/**
 * Plans the last cut of a promotion. Unlike earlier cuts, it must end exactly where a restore of the same backup,
 * time or latest moment would.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import { hasCommands } from "../../../node/binlog/entry.ts";
import { comparePositions } from "../../../node/meta/api/backup-moment.ts";
import { isSamePosition } from "../../archive/core/chain.ts";
import type { MomentPlace } from "../../archive/core/named-place.ts";
import { isComplete } from "../../archive/log-times.ts";
import { endsOfCheckpoint } from "../../archive/time-places.ts";
import type { Plan } from "../ports.ts";
import type { Choice } from "./core/moment-queue.ts";
import type { CutRequest } from "./cut-maker.ts";
import { findLaterEntries, isNoExpiry } from "./later-entries.ts";
import { describeBehind, type Poll, toPlan } from "./poll.ts";

/**
 * If looking up the latest moment fails with one of these codes, the standby first advances as far as it can, and only then
 * reports the error.
 */
const LATEST_PROBLEMS = ["ArchiveDamaged", "ClockWrong", "NothingRestorable"];

/** Whether `choice` is an intermediate cut, before the promotion's last one. */
export async function isBeforeEnd(
  { log, signal }: Poll,
  choice: Choice | undefined,
  { timeMs, ends }: MomentPlace,
): Promise<boolean> {
  if (choice === undefined || !choice.hasMore || choice.timeMs >= timeMs) return false;
  if (ends === undefined) return true;
  const { slots } = await log.cache.header(choice.logKey, { signal });
  return ends.every(({ position }, slot) => comparePositions(slots[slot]?.position ?? position, position) <= 0);
}

/**
 * For a promotion to the latest moment: returns where a restore of that moment would end,
 * or undefined if `choice` already gets there.
 * An error in LATEST_PROBLEMS is returned instead of thrown.
 */
export async function findLatest(
  poll: Poll,
  choice: Choice | undefined,
): Promise<MomentPlace | OperatingError | undefined> {
  const { log, places, finder, signal } = poll;
  const { positions } = poll.standing;
  const call = { signal };
  try {
    const place = await places.findLatest(call);
    if (place.ends === undefined && place.timeMs <= (choice?.timeMs ?? -1)) return undefined;
    if (!finder.voids.isBehind(await log.cache.header(place.logKey, call), positions)) {
      if (place.ends !== undefined) return place;
      if ((await findLaterEntries(log, { positions, moment: place, from: place.logKey }, call)).lastMs === 0)
        return place;
    }
    if (choice !== undefined) return undefined;
    // One of the standby's slots is already past the latest restorable time.
    // An earlier cut at exact log positions can cause that.
    // A slot cannot go back, so end at the positions in the newest log object instead of at a time.
    const newest = (await log.end.read(call)).log;
    if (newest === undefined || !isComplete(newest.header) || finder.voids.isBehind(newest.header, positions)) {
      return finder.done === undefined ? new OperatingError("ArchiveBehind", describeBehind(poll)) : undefined;
    }
    return { ...place, logKey: newest.key, ends: endsOfCheckpoint(newest.header) };
  } catch (error) {
    if (error instanceof OperatingError && LATEST_PROBLEMS.includes(error.code)) return error;
    throw error;
  }
}

/**
 * Plans the last cut of a promotion to a time or a backup.
 * Returns `passed` if the standby has already applied a client's write from after that moment.
 * Other later entries, such as no-ops, are tolerated.
 */
export async function planEnd(poll: Poll, end: MomentPlace): Promise<Plan> {
  const { log, standing, finder, signal } = poll;
  const { ends } = end;
  const call = { signal };
  // Select the slots that may have advanced past the promotion's moment.
  // For a backup, leave out slots at or before its positions. Also leave out slots whose position a failover has undone, because
  // they are copied again anyway.
  const suspects = standing.positions.map((own, slot) => {
    const last = ends?.[slot]?.position;
    const isOther = own && last && (comparePositions(own, last) <= 0 || finder.voids.isVoid(slot, own));
    return isOther ? undefined : own;
  });
  const from = finder.firstKey ?? (await log.end.read(call)).log?.key ?? end.logKey;
  // A leader logs the expiry of hash fields as an HDEL. A promotion to a backup tolerates such an entry after its moment.
  // A promotion to a time does not, because the HDEL could be the very mistake that the user wants to exclude.
  const isWanted = ends === undefined ? hasCommands : isNoExpiry;
  const later = await findLaterEntries(log, { positions: suspects, moment: end, from, isWanted }, call);
  if (later.wanted !== undefined)
    return passed(end, `a write of ${formatTime(later.wanted.timeMs)} in slot ${later.wanted.slot}`);
  const isOffChain =
    ends === undefined
      ? finder.voids.isBehind(await log.cache.header(end.logKey, call), later.positions)
      : ends.some(({ position }, slot) => !isSamePosition(later.positions[slot] ?? position, position));
  if (isOffChain) return passed(end, "entries from a failover or a gap");
  const positions = standing.positions.map((own, slot) => later.positions[slot] ?? own);
  const plan = await planLast(poll, { place: end, positions });
  if (plan.kind !== "cut" || plan.steps.every(({ slot }) => later.positions[slot] === suspects[slot])) return plan;
  await plan.close();
  return passed(end, "entries from a failover");
}

export async function planLast({ maker, standing, signal }: Poll, request: CutRequest): Promise<Plan> {
  return toPlan(await maker.make(request, signal), standing, true);
}

function passed(end: MomentPlace, what: string): Plan {
  const goal = `${end.ends === undefined ? "the time" : "the backup"} of the promotion (${formatTime(end.timeMs)})`;
  const remedy = "promote it to a later moment or to the latest, or restore that moment into a new table";
  return { kind: "passed", message: `the standby has already applied ${what} after ${goal}; ${remedy}` };
}
