/** Checks for `pika promote` whether the standby can reach a backup or a time. It makes the same plan as the promotion would. */

import type { Clock } from "../../../node/base/clock.ts";
import { isSameData } from "../../../node/base/plain-data.ts";
import { MAX_PROBLEM_LENGTH } from "../../../node/meta/api/backup-api.ts";
import type { PromotionMoment, StandbyReport } from "../../../node/meta/api/standby-api.ts";
import type { Standing } from "../ports.ts";
import type { GuardedArchive } from "./guarded-archive.ts";

/** How long the result of a check is reused. A check is expensive, because it may read all log entries of a cut. */
const ANSWER_MS = 1000;

export class MomentChecker {
  /** The backup or time that `pika promote` wants checked, as relayed by the manager. */
  moment: PromotionMoment | undefined;
  answer: StandbyReport["checked"];
  readonly #clock: Clock;
  readonly #archive: GuardedArchive;
  #answeredMs = 0;

  constructor(clock: Clock, archive: GuardedArchive) {
    this.#clock = clock;
    this.#archive = archive;
  }

  ask(moment: PromotionMoment | undefined): void {
    if (isSameData(moment, this.moment)) return;
    this.moment = moment;
    this.answer = undefined;
  }

  /**
   * Updates `answer`. Call it only while no other plan is open.
   * @throws Setback
   */
  async check(standing: Standing, signal: AbortSignal): Promise<void> {
    const { moment } = this;
    if (moment === undefined || (this.answer && this.#clock.monotonicMs() - this.#answeredMs < ANSWER_MS)) return;
    const plan = await this.#archive.plan(standing, { kind: "promote", ...moment }, signal);
    if (plan.kind === "cut") await this.#archive.close(plan, signal);
    if (moment !== this.moment) return;
    this.#answeredMs = this.#clock.monotonicMs();
    if (plan.kind === "cut" || plan.kind === "reached") this.answer = { moment };
    else {
      const reason = plan.kind === "passed" ? "PromotionPassed" : plan.reason;
      this.answer = { moment, problem: { reason, message: plan.message.slice(0, MAX_PROBLEM_LENGTH) } };
    }
  }
}
