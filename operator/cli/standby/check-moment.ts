/**
 * Checks whether a standby can be promoted at a given backup or time.
 * The managers relay the question to the standby's replicator, and store nothing.
 * During the check, the replicator holds the standby back, so that it does not advance past the moment in question.
 */

import { delay } from "../../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import type { MomentCheck, PromotionMoment } from "../../../node/meta/api/standby-api.ts";
import { POLL_MS, type StepDeps, untilAnswered } from "../steps/at-epoch.ts";
import { STUCK_MS } from "./standby-progress.ts";

export interface MomentChecker {
  checkPromotion(table: string, moment: PromotionMoment): Promise<MomentCheck>;
}

interface Question {
  readonly table: string;
  readonly moment: PromotionMoment;
  /** Whether to keep waiting if the archive does not have the requested backup or time yet. */
  readonly waits: boolean;
}

/**
 * How long to wait for the replicator to say whether the standby can be promoted at the requested time or backup.
 * No answer comes while the replicator is copying slots, or cannot reach the archive.
 */
const ANSWER_MS = 10_000;
const LASTING_REASONS = [
  "PromotionPassed",
  "TimeOutsideWindow",
  "BackupLacksTable",
  "BackupWithoutPositions",
  "ClockWrong",
];
const UNCHECKED = "the moment could not be checked";

/**
 * Checks that the standby can be promoted at `moment`.
 * @returns undefined if the check passed, or the reason why the check could not be made.
 * @throws OperatingError `NotPromoted` if the standby cannot reach the moment.
 */
export async function checkMoment(
  managers: MomentChecker,
  { table, moment, waits }: Question,
  deps: StepDeps,
): Promise<string | undefined> {
  const { clock, output, signal } = deps;
  const startMs = clock.monotonicMs();
  const ask = () => managers.checkPromotion(table, moment);
  for (let lastProblem: string | undefined; ; await delay(clock, POLL_MS, signal)) {
    const check = await untilAnswered(deps, ask, "ManagerUnavailable").catch(explainRefusal);
    if (typeof check === "string") return `${UNCHECKED}: ${check}`;
    const waitedMs = clock.monotonicMs() - startMs;
    if (check.isAnswered && check.problem === undefined) return undefined;
    if (!check.isAnswered && lastProblem === undefined) {
      if (waitedMs >= ANSWER_MS) return `${UNCHECKED}: the replicator did not answer within ${ANSWER_MS / 1000} s`;
      continue;
    }
    const { reason = "", message = lastProblem } = check.problem ?? {};
    if (!waits || LASTING_REASONS.includes(reason) || waitedMs >= STUCK_MS)
      throw new OperatingError("NotPromoted", `table ${table} cannot be promoted: ${message}\nNothing was changed.`);
    if (lastProblem === undefined) output.line(`waiting: ${message}`);
    lastProblem = message;
  }
}

function explainRefusal(error: unknown): string {
  if (codeOf(error) === "ReadOnly") return "that needs the cluster secret";
  throw error;
}
