/**
 * Decides when a promotion stops waiting for its goal, and opens the table where it is.
 * Invariant: only a promotion with neither a backup nor a time gives up. It does so if the archive is lost, or with `acceptsLoss`
 * if the standby does not advance.
 */

import type { Clock } from "../../../node/base/clock.ts";
import type { StandbyProblem, StandbySpec } from "../../../node/meta/api/standby-api.ts";
import { findArchiveLoss } from "../core/archive-health.ts";
import { addRemedy, describeProblem } from "../core/problems.ts";
import { canDoWithoutArchive, decideSeal, goalOf, type Loss, type SealDecision } from "../core/promotion.ts";
import type { TableView } from "../core/survey.ts";
import type { GuardedArchive } from "./guarded-archive.ts";
import type { ProblemTracker } from "./problem-tracker.ts";
import type { StandbyTable } from "./standby-table.ts";

/** How long a promotion with `acceptsLoss` waits for its next cut, and for followers. */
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
  /** When the goal last changed, which `acceptsLoss` does not do. */
  #goalChangedMs = 0;
  /** Since when the slots have answered and no cut has brought them nearer to the goal. */
  #stalledSinceMs = 0;

  constructor(deps: LossJudgeDeps) {
    this.#deps = deps;
  }

  /** Whether followers have had their time since the goal was set. */
  get hasWaited(): boolean {
    return this.#deps.clock.monotonicMs() - this.#goalChangedMs >= PATIENCE_MS;
  }

  noteNewSpec(spec: StandbySpec): void {
    this.#specChangedMs = this.#deps.clock.monotonicMs();
    if (JSON.stringify(this.#spec && goalOf(this.#spec)) !== JSON.stringify(goalOf(spec)))
      this.#goalChangedMs = this.#stalledSinceMs = this.#specChangedMs;
    this.#spec = spec;
  }

  /** The standby has advanced, or this replicator cannot use its slots. Neither is a stall. */
  resetStall(): void {
    this.#stalledSinceMs = this.#deps.clock.monotonicMs();
  }

  /** The loss with which to open the table now. A table that cannot be opened without the archive keeps trying to read it. */
  findLoss(table: StandbyTable | undefined): Loss | undefined {
    const judged = this.#judge(table);
    return judged !== undefined && "seal" in judged.decision ? judged.loss : undefined;
  }

  /** What keeps the standby from its goal, with the remedy for a promotion. */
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

  /** Why the promotion gives its goal up, and whether the table can be opened where it is. */
  #judge(table: StandbyTable | undefined): { readonly loss: Loss; readonly decision: SealDecision } | undefined {
    const spec = this.#spec;
    if (table?.view === undefined || spec === undefined || !canDoWithoutArchive(spec)) return undefined;
    const cause = findArchiveLoss(this.#deps.archive.health, this.#specChangedMs, this.#deps.clock.monotonicMs());
    const loss: Loss | undefined =
      cause === undefined ? this.#findStall(table.view, spec) : { outcome: "unread", cause };
    const options = { loss, promotion: spec.promote ?? {}, lastNumber: table.lastNumber };
    return loss && { loss, decision: decideSeal(table.view, options) };
  }

  /** A refusal or a long repair ends a promotion only with `acceptsLoss`. */
  #findStall({ reached, timeMs }: TableView, { promote }: StandbySpec): Loss | undefined {
    if (!promote?.acceptsLoss || this.#deps.clock.monotonicMs() - this.#stalledSinceMs < PATIENCE_MS) return undefined;
    // Slots that are apart lose much more, so their repair goes on unless it fails.
    if (reached === undefined && (timeMs === 0 || !this.#deps.problems.isLasting)) return undefined;
    const reason = this.#deps.problems.problem?.reason;
    const cause = `acceptLoss was set, and the standby did not advance for ${PATIENCE_MS / 1000} s`;
    return { outcome: "short", cause: reason === undefined ? cause : `${cause} (${reason})` };
  }
}
