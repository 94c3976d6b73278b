/**
 * Decides when a promotion stops trying to catch up, so that the table opens with the data that it has.
 * That happens if the archive stays unreadable or, with `acceptsLoss`, if the standby makes no progress.
 *
 * Invariant: a promotion to a given backup or time never gives up.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { isSameData } from "../../../node/base/plain-data.ts";
import type { StandbyProblem, StandbySpec } from "../../../node/meta/api/standby-api.ts";
import { findArchiveLoss } from "../core/archive-health.ts";
import { addRemedy, describeProblem } from "../core/problems.ts";
import { canDoWithoutArchive, decideSeal, goalOf, type Loss, type SealDecision } from "../core/promotion.ts";
import type { TableView } from "../core/survey.ts";
import type { GuardedArchive } from "./guarded-archive.ts";
import type { ProblemTracker } from "./problem-tracker.ts";
import type { StandbyTable } from "./standby-table.ts";

/** How long a promotion with `acceptsLoss` tolerates a stalled standby or lagging followers before it proceeds anyway. */
const PATIENCE_MS = 15_000;

export interface LossJudgeDeps {
  readonly clock: Clock;
  readonly archive: GuardedArchive;
  readonly problems: ProblemTracker;
}

export class LossJudge {
  readonly #deps: LossJudgeDeps;
  #spec: StandbySpec | undefined;
  #specChangedMs = 0;
  /** The time at which the goal last changed. Setting `acceptsLoss` does not change the goal. */
  #goalChangedMs = 0;
  /** The monotonic time since which the standby has made no progress, although its slots are reachable. */
  #stalledSinceMs = 0;

  constructor(deps: LossJudgeDeps) {
    this.#deps = deps;
  }

  /**
   * Whether PATIENCE_MS has passed since the goal was set.
   * From then on, a promotion with `acceptsLoss` ignores lagging followers.
   */
  get hasWaited(): boolean {
    return this.#deps.clock.monotonicMs() - this.#goalChangedMs >= PATIENCE_MS;
  }

  noteNewSpec(spec: StandbySpec): void {
    this.#specChangedMs = this.#deps.clock.monotonicMs();
    if (!isSameData(this.#spec && goalOf(this.#spec), goalOf(spec)))
      this.#goalChangedMs = this.#stalledSinceMs = this.#specChangedMs;
    this.#spec = spec;
  }

  /** Restarts the stall timer. Call it when the standby has advanced, or when this replicator cannot use the slots. */
  resetStall(): void {
    this.#stalledSinceMs = this.#deps.clock.monotonicMs();
  }

  /**
   * Returns the reason why the promotion should give up its goal and open the table now.
   * Returns undefined if there is no such reason, or if the table cannot be opened in its current state.
   */
  findLoss(table: StandbyTable | undefined): Loss | undefined {
    const judged = this.#judge(table);
    return judged !== undefined && "seal" in judged.decision ? judged.loss : undefined;
  }

  /**
   * Returns the problem that keeps the standby from its goal.
   * During a promotion, the message includes how to open the table anyway.
   */
  findProblem(table: StandbyTable | undefined): StandbyProblem | undefined {
    const decision = this.#judge(table)?.decision;
    if (decision !== undefined && "problem" in decision) return decision.problem;
    const { probes } = this.#deps.archive.health;
    const isSilent = probes !== undefined && probes.count > 1;
    const problem =
      this.#deps.problems.problem ?? (isSilent ? describeProblem("ArchiveUnreadable", probes.cause) : undefined);
    const spec = this.#spec;
    const canOpen = spec?.promote !== undefined && (table?.view?.timeMs ?? 0) > 0;
    return problem && canOpen ? addRemedy(problem, canDoWithoutArchive(spec)) : problem;
  }

  /**
   * Returns why the promotion gives up its goal, and whether the table can be opened as it is.
   * Undefined while the promotion keeps trying.
   */
  #judge(table: StandbyTable | undefined): { readonly loss: Loss; readonly decision: SealDecision } | undefined {
    const spec = this.#spec;
    if (table?.view === undefined || spec === undefined || !canDoWithoutArchive(spec)) return undefined;
    const cause = findArchiveLoss(this.#deps.archive.health, this.#specChangedMs, this.#deps.clock.monotonicMs());
    const loss: Loss | undefined =
      cause === undefined ? this.#findStall(table.view, spec) : { outcome: "unread", cause };
    const options = { loss, promotion: spec.promote ?? {}, lastNumber: table.lastNumber };
    return loss && { loss, decision: decideSeal(table.view, options) };
  }

  /**
   * Returns the reason to give up if the promotion has `acceptsLoss`, and the standby has not advanced for PATIENCE_MS.
   * For example, a node may keep refusing a cut, or copying a slot may take long.
   */
  #findStall({ reached, timeMs }: TableView, { promote }: StandbySpec): Loss | undefined {
    if (!promote?.acceptsLoss || this.#deps.clock.monotonicMs() - this.#stalledSinceMs < PATIENCE_MS) return undefined;
    // Keep waiting if the slots are not at a common cut, because opening the table in that state would lose much more data.
    // Give up only if the attempts to repair the slots keep failing.
    if (reached === undefined && (timeMs === 0 || !this.#deps.problems.isLasting)) return undefined;
    const reason = this.#deps.problems.problem?.reason;
    const cause = `acceptLoss was set, and the standby did not advance for ${PATIENCE_MS / 1000} s`;
    return { outcome: "short", cause: reason === undefined ? cause : `${cause} (${reason})` };
  }
}
