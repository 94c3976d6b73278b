/**
 * Whether a standby may be opened, and at which mark its slots are sealed.
 * A successor must report the same shortfall as the process that began to seal, so the seal's number holds the outcome and
 * the request (docs/formats/standby.md).
 */

import { present } from "../../../node/base/assert.ts";
import { tagOfPromotion } from "../../../node/meta/api/promotion-tag.ts";
import type { Promotion, StandbyProblem, StandbyReport, StandbySpec } from "../../../node/meta/api/standby-api.ts";
import type { ExpiryMode } from "../../../node/meta/tables/expiry-modes.ts";
import type { CutMark } from "../../../node/meta/tables/standby.ts";
import type { Goal } from "../ports.ts";
import { describeAcceptedLoss, describeLeftOut, describeProblem, describeUnreadRest } from "./problems.ts";
import type { TableView } from "./survey.ts";

/** By the remainder of a seal's number. */
const OUTCOMES = ["complete", "unread", "apart", "short"] as const;
type Outcome = (typeof OUTCOMES)[number];

/** A seal's number has the request's tag above this. No table makes so many cuts. */
const TAG_UNIT = 2 ** 36;

/** A backup appears in the archive some time after the writes that follow it. */
const BACKUP_GRACE_MS = 60_000;

/** A backup that is younger belongs to a planned switch, whose pause a count of expired keys would prolong. */
const SWITCH_MS = 60_000;

/** The hash in a mark that stands for no cut. */
export const NO_DIGEST = Buffer.alloc(16);

export type SealDecision = { readonly seal: CutMark } | { readonly problem: StandbyProblem };

/** Why a promotion ends before its goal. `unread`: the archive cannot be read. `short`: its rest cannot be applied. */
export interface Loss {
  readonly outcome: "unread" | "short";
  readonly cause: string;
}

export interface SealOptions {
  /** Undefined at the goal. */
  readonly loss: Loss | undefined;
  readonly promotion: Promotion;
  /** The highest number of any mark in the slots. */
  readonly lastNumber: number;
}

export function goalOf({ promote, delaySeconds }: StandbySpec): Goal {
  if (promote === undefined) return { kind: "follow", delayMs: delaySeconds * 1000 };
  return { kind: "promote", backup: promote.backup, timeMs: promote.timeMs };
}

/**
 * How far a standby follows while the archive lacks the backup or the time of its promotion, or it has passed that moment.
 * @param reachedMs the time of its last cut.
 */
export function findInterimGoal({ promote, delaySeconds }: StandbySpec, reachedMs: number): Goal {
  const delayMs = Math.max(delaySeconds * 1000, promote?.backup === undefined ? 0 : BACKUP_GRACE_MS);
  const isAhead = promote?.timeMs !== undefined && promote.timeMs >= reachedMs;
  return { kind: "follow", delayMs, untilMs: isAhead ? promote.timeMs : undefined };
}

/** Only a promotion with neither a backup nor a time does without the archive. */
export function canDoWithoutArchive({ promote }: StandbySpec): boolean {
  return promote !== undefined && promote.backup === undefined && promote.timeMs === undefined;
}

/** The latest time of a cut that is certain not to pass the promotion's goal. Only the archive knows a backup's time. */
export function findPromotionLimitMs({ promote }: StandbySpec): number {
  return promote?.backup === undefined ? (promote?.timeMs ?? Number.POSITIVE_INFINITY) : 0;
}

/** What to do with the expiries after the seal, or undefined for nothing. @param ageMs of the seal's moment. */
export function chooseRetiming({ backup, timeMs, expiries }: Promotion, ageMs: number): ExpiryMode | undefined {
  const goesBack = timeMs !== undefined || (backup !== undefined && ageMs >= SWITCH_MS);
  return expiries ?? (goesBack ? "keep" : undefined);
}

export function decideSeal(view: TableView, { loss, promotion, lastNumber }: SealOptions): SealDecision {
  const { seal, reached, timeMs } = view;
  const tag = seal === undefined ? tagOfPromotion(promotion) : (tagOfSeal(seal) ?? 0);
  const numberOf = (outcome: Outcome): number =>
    tag * TAG_UNIT + (Math.floor(lastNumber / OUTCOMES.length) + 1) * OUTCOMES.length + OUTCOMES.indexOf(outcome);
  const outcome = loss?.outcome ?? "complete";
  if (seal !== undefined && (reached !== undefined || outcomeOf(seal) === "apart")) return { seal };
  if (reached !== undefined) return { seal: { ...reached, number: numberOf(outcome) } };
  if (timeMs === 0)
    return { problem: describeProblem("NeverFilled", "The standby has no complete copy of its source") };
  if (promotion.acceptsLoss) return { seal: { number: numberOf("apart"), timeMs, digest: NO_DIGEST } };
  const cause = "A slot of the standby has lost data, so the slots are not at one moment of the source";
  return { problem: describeProblem("SlotsApart", cause) };
}

/** @param cause why the goal was not reached, if that is known. */
export function describePromotion(seal: CutMark, cause: string | undefined): NonNullable<StandbyReport["promoted"]> {
  const reachedMs = seal.timeMs;
  switch (outcomeOf(seal)) {
    case "complete":
      return { reachedMs };
    case "unread":
      return { reachedMs, shortfall: describeUnreadRest(reachedMs, cause) };
    case "short":
      return { reachedMs, shortfall: describeLeftOut(reachedMs, cause) };
    case "apart":
      return { reachedMs, shortfall: describeAcceptedLoss(reachedMs) };
  }
}

/** Undefined for a seal of 0.4.0. */
export function tagOfSeal(seal: CutMark): number | undefined {
  return Math.floor(seal.number / TAG_UNIT) || undefined;
}

function outcomeOf(seal: CutMark): Outcome {
  return present(OUTCOMES[seal.number % OUTCOMES.length], "an outcome");
}
