/** Writes a replicator's cuts one after the other, and keeps what outlasts a cut: the progress of a copy, and the pace of idle cuts. */

import { assert } from "../../../node/base/assert.ts";
import type { Clock } from "../../../node/base/clock.ts";
import type { Logger } from "../../../node/base/log.ts";
import type { StandbyReport, StandbySpec } from "../../../node/meta/api/standby-api.ts";
import { findPromotionLimitMs } from "../core/promotion.ts";
import type { TableView } from "../core/survey.ts";
import type { CutPlan, SourceCopies } from "../ports.ts";
import { CutWriter } from "./cut-writer.ts";
import type { GuardedArchive } from "./guarded-archive.ts";
import type { StandbyTable } from "./standby-table.ts";

/** The least time between a cut and one that only advances the time. */
const IDLE_CUT_MS = 1000;

/** What one round works with. `spec` is replaced only when it changes, so it can be compared by identity. */
export interface Round {
  readonly table: StandbyTable;
  readonly spec: StandbySpec;
  readonly signal: AbortSignal;
}

export interface CutSeriesDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly archive: GuardedArchive;
  readonly copies: SourceCopies;
}

export class CutSeries {
  readonly #deps: CutSeriesDeps;
  /** The time of the cut that is being written. */
  #writingTimeMs: number | undefined;
  #lastCutMs = Number.NEGATIVE_INFINITY;
  #copy: StandbyReport["copy"];

  constructor(deps: CutSeriesDeps) {
    this.#deps = deps;
  }

  get copy(): StandbyReport["copy"] {
    return this.#copy && { ...this.#copy };
  }

  forgetCopy(): void {
    this.#copy = undefined;
  }

  /** A cut may hold hours of copying, so it goes on if the new desired state allows its time. */
  canKeepWriting(spec: StandbySpec): boolean {
    if (this.#writingTimeMs === undefined) return false;
    if (spec.promote !== undefined) return this.#writingTimeMs <= findPromotionLimitMs(spec);
    return this.#writingTimeMs <= this.#deps.clock.wallMs() - spec.delaySeconds * 1000;
  }

  /** Closes the plan. Returns the table after the cut, or undefined if it is too soon for a cut that only advances the time. */
  async write({ table, spec, signal }: Round, view: TableView, plan: CutPlan): Promise<TableView | undefined> {
    const { clock, logger, archive } = this.#deps;
    assert(this.#writingTimeMs === undefined, "one cut is written at a time");
    let after: TableView;
    try {
      const isIdle = plan.steps.length === 0 && view.reached !== undefined && spec.promote === undefined;
      if (isIdle && clock.monotonicMs() - this.#lastCutMs < IDLE_CUT_MS) return undefined;
      const writer = new CutWriter({ plan, view, signal }, { ...this.#deps, table });
      const { progress } = writer;
      if (progress !== undefined && this.#copy === undefined) logger.info({ ...progress }, "copying slots");
      // A fill takes several plans.
      if (progress?.cause === "Fill") progress.copiedBytes = this.#copy?.copiedBytes ?? 0;
      this.#copy = progress;
      this.#writingTimeMs = plan.timeMs;
      after = await writer.write();
    } finally {
      this.#writingTimeMs = undefined;
      await archive.close(plan, signal);
    }
    if (this.#copy !== undefined && after.reached !== undefined) {
      logger.info({ cause: this.#copy.cause }, "all copied slots have reached a cut");
      this.#copy = undefined;
    }
    this.#lastCutMs = clock.monotonicMs();
    return after;
  }
}
