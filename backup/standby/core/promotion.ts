/**
 * Decides whether a promotion may open the standby for writes, and computes the seal to store in its slots.
 * The seal's number encodes the promotion's request and outcome (docs/formats/standby.md).
 * If another replicator takes over midway, it can therefore report the same shortfall.
 */

import { present } from "../../../node/base/assert.ts";
import { tagOfPromotion } from "../../../node/meta/api/promotion-tag.ts";
import type { Promotion, StandbyProblem, StandbyReport, StandbySpec } from "../../../node/meta/api/standby-api.ts";
import type { ExpiryMode } from "../../../node/meta/tables/expiry-modes.ts";
import type { CutMark } from "../../../node/meta/tables/standby.ts";
import type { Goal } from "../ports.ts";
import { describeAcceptedLoss, describeLeftOut, describeProblem, describeUnreadRest } from "./problems.ts";
import type { TableView } from "./survey.ts";

/**
 * The outcomes of a promotion. A seal's number modulo 4 is an index into this list.
 * - `complete`: the goal was reached.
 * - `unread`: the archive could not be read.
 * - `apart`: the slots were not at a common cut, and the user accepted the loss.
 * - `short`: the archive has later entries that could not be applied.
 */
const OUTCOMES = ["complete", "unread", "apart", "short"] as const;
type Outcome = (typeof OUTCOMES)[number];

/**
 * A seal's number is `tag * TAG_UNIT` plus a cut number, where the tag identifies the promotion request.
 * No table makes enough cuts for the two parts to overlap.
 */
const TAG_UNIT = 2 ** 36;

/**
 * While a promotion waits for its named backup to appear, the standby stays at least this far behind the source.
 * Later writes can reach the archive before the backup's document does, and the standby must not apply them.
 */
const BACKUP_GRACE_MS = 60_000;

/**
 * A promotion to a backup younger than this counts as a planned switchover.
 * Expired keys are then not counted, because that would prolong the downtime.
 */
const SWITCH_MS = 60_000;

/** An all-zero digest, for a CutMark that describes no common cut of all slots. A base copy's mark is one example. */
export const NO_DIGEST = Buffer.alloc(16);

export type SealDecision = { readonly seal: CutMark } | { readonly problem: StandbyProblem };

/**
 * Why a promotion stops short of its goal.
 * `unread` means that the archive cannot be read. `short` means that its remaining entries cannot be applied.
 */
export interface Loss {
  readonly outcome: "unread" | "short";
  readonly cause: string;
}

export interface SealOptions {
  /** Why the promotion stops short of its backup, time or latest moment. Undefined if it got there. */
  readonly loss: Loss | undefined;
  readonly promotion: Promotion;
  /** The highest cut number that any slot has stored. The seal gets a higher number. */
  readonly lastNumber: number;
}

export function goalOf({ promote, delaySeconds }: StandbySpec): Goal {
  if (promote === undefined) return { kind: "follow", delayMs: delaySeconds * 1000 };
  return { kind: "promote", backup: promote.backup, timeMs: promote.timeMs };
}

/**
 * Returns how far the standby may keep following its source while a promotion cannot reach its backup or time.
 * That is the case if the archive lacks that moment, or if the standby is already past it.
 * @param reachedMs the time of the standby's last cut.
 */
export function findInterimGoal({ promote, delaySeconds }: StandbySpec, reachedMs: number): Goal {
  const delayMs = Math.max(delaySeconds * 1000, promote?.backup === undefined ? 0 : BACKUP_GRACE_MS);
  const isAhead = promote?.timeMs !== undefined && promote.timeMs >= reachedMs;
  return { kind: "follow", delayMs, untilMs: isAhead ? promote.timeMs : undefined };
}

/** Whether the promotion may finish without the archive. That requires a promotion that names neither a backup nor a time. */
export function canDoWithoutArchive({ promote }: StandbySpec): boolean {
  return promote !== undefined && promote.backup === undefined && promote.timeMs === undefined;
}

/**
 * Returns the time up to which the standby can safely advance without passing the promotion's backup or time.
 * For a backup, it returns 0, because the spec does not contain the backup's time.
 */
export function findPromotionLimitMs({ promote }: StandbySpec): number {
  return promote?.backup === undefined ? (promote?.timeMs ?? Number.POSITIVE_INFINITY) : 0;
}

/**
 * Returns the mode of the promotion's pass over all expiries, or undefined if no pass is needed.
 * If the user gave no mode, a promotion to a time or an old backup uses "keep", which only counts the expired keys.
 * @param ageMs how long ago the promoted moment was.
 */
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

/**
 * Builds the report of a finished promotion from its seal: the time reached, and any shortfall.
 * @param cause why the promotion stopped short of its goal, if known.
 */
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

/** Returns the tag that identifies which promotion request created the seal. Undefined if release 0.4.0 wrote the seal. */
export function tagOfSeal(seal: CutMark): number | undefined {
  return Math.floor(seal.number / TAG_UNIT) || undefined;
}

function outcomeOf(seal: CutMark): Outcome {
  return present(OUTCOMES[seal.number % OUTCOMES.length], "an outcome");
}
