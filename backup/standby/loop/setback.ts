/** An expected failure of the replicator's work. It is reported as a problem, and the work is tried again. */

import { OperatingError } from "../../../node/base/errors.ts";
import type { StandbyProblem } from "../../../node/meta/api/standby-api.ts";

export class Setback extends OperatingError {
  readonly problem: StandbyProblem;
  /** Whether the failed call can simply be retried. If false, the replicator must read the slots' state and plan again. */
  readonly isTransient: boolean;

  constructor(problem: StandbyProblem, options: { readonly isTransient?: boolean; readonly cause?: unknown } = {}) {
    super(problem.reason, problem.message, { cause: options.cause });
    this.problem = problem;
    this.isTransient = options.isTransient ?? false;
  }
}
