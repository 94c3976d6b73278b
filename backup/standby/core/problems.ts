/** The messages for a replicator that does not advance, and for a promotion's shortfall. Each gives the cause and the remedy. */

import { formatTime } from "../../../node/base/text/format-time.ts";
import { MAX_PROBLEM_LENGTH } from "../../../node/meta/api/backup-api.ts";
import type { StandbyProblem } from "../../../node/meta/api/standby-api.ts";

/** The remedy for each reason. `WaitingForArchive` has none here, because its cause already includes the remedy. */
const REMEDIES = {
  ArchiveUnreadable: "Check the store, its credentials and the source in replicaOf.",
  WaitingForArchive: "",
  PromotionPassed: "A standby cannot go back, so change promote.",
  SlotUnavailable: "Check that the standby's nodes run and that the replicator can reach them.",
  NoRoom: "Give the standby's nodes more disk space.",
  EntryTooNew: "Upgrade the standby first: it needs the source's release and feature level.",
  BadEntries: "Check the source's archive with pika backup verify.",
  Superseded: "Run one replicator for each table. This one takes over if the other stops.",
  NeverFilled: "Restore access to the archive: an unfilled standby cannot be promoted without it.",
  SlotsApart:
    "Restore access to the archive, or set acceptLoss in promote to open the table with missing writes and partial transactions.",
  FollowersBehind: "The promotion waits for them. If one cannot catch up, stop its node, or set acceptLoss in promote.",
};

/** The problems that can block a promotion forever. Their messages get a hint on how to open the table with the data that it has. */
const BLOCKING_REASONS: ReadonlySet<string> = new Set(["NoRoom", "EntryTooNew", "BadEntries", "ArchiveUnreadable"]);
const WAY_OUT = "To open the table at the moment that it has reached, promote with acceptLoss and no backup or time.";
const OPENS_ANYWAY =
  "If this lasts for 15 s, the table opens at the moment that it has reached, without the later writes.";

/**
 * Builds a problem whose message is the cause followed by the remedy for `reason`.
 * A long cause is truncated so that the remedy fits.
 */
export function describeProblem(reason: keyof typeof REMEDIES, cause: string): StandbyProblem {
  return { reason, message: joinSentences(cause, REMEDIES[reason]) };
}

/** Adds the remedy that applies during a promotion to the problem's message. */
export function addRemedy(problem: StandbyProblem, canDoWithoutArchive: boolean): StandbyProblem {
  const { reason, message } = problem;
  if (reason === "ArchiveUnreadable" && canDoWithoutArchive)
    return { reason, message: joinSentences(message, OPENS_ANYWAY) };
  return BLOCKING_REASONS.has(reason) ? { reason, message: joinSentences(message, WAY_OUT) } : problem;
}

/** Converts a failed call to a slot's leader into the problem to report. */
export function describeRefusal(slot: number, { code, message }: { code: string; message: string }): StandbyProblem {
  const reason = code === "NoRoom" || code === "EntryTooNew" || code === "BadEntries" ? code : "SlotUnavailable";
  return describeProblem(reason, `Slot ${slot} of the standby: ${message}`);
}

/**
 * Returns the shortfall of a promotion that stopped at `reachedMs` because the archive was unreadable.
 * @param cause the read error. Undefined if another process began the promotion.
 */
export function describeUnreadRest(reachedMs: number, cause: string | undefined): StandbyProblem {
  return {
    reason: "ArchiveUnreadable",
    message: joinSentences(
      `The archive could not be read${cause === undefined ? "" : `: ${cause}`}`,
      `The table lacks the source's writes after ${formatTime(reachedMs)}. If the archive returns, pika changes lists them.`,
    ),
  };
}

/**
 * Returns the shortfall of a promotion that could not apply the archived entries after `reachedMs`.
 * @param cause why not. Undefined if another process began the promotion.
 */
export function describeLeftOut(reachedMs: number, cause: string | undefined): StandbyProblem {
  return {
    reason: "WritesLeftOut",
    message: joinSentences(
      `Not all of the archive was applied${cause === undefined ? "" : `: ${cause}`}`,
      `The table lacks the source's writes after ${formatTime(reachedMs)}.`,
    ),
  };
}

export function describeAcceptedLoss(timeMs: number): StandbyProblem {
  return {
    reason: "SlotsApart",
    message:
      `The table was opened with acceptLoss while its slots were not at one moment. Some are at ${formatTime(timeMs)}, ` +
      "and others may be older or empty, so transactions may be partial. Check the data before you rely on them.",
  };
}

function joinSentences(first: string, second: string): string {
  const start = first.slice(0, MAX_PROBLEM_LENGTH - second.length - 2).replace(/\.$/, "");
  return `${start}. ${second}`.trimEnd();
}
