/** `pika verify`: compares the replicas of a table's slots, and reports those that differ. */

import { every } from "../../../node/base/clock.ts";
import type { StepDeps } from "../steps/at-epoch.ts";
import { TableComparison, type VerifySource, type VerifyTarget } from "./table-comparison.ts";
import { printReport, summarize } from "./verify-report.ts";

const PROGRESS_MS = 2000;

/**
 * Runs `pika verify`. Returns true if every replica of every slot was read and none differs.
 * @throws the errors of `TableComparison.run`.
 */
export async function runVerify(
  source: VerifySource,
  options: VerifyTarget & { readonly isJson: boolean },
  deps: StepDeps,
): Promise<boolean> {
  const { clock, output } = deps;
  const comparison = new TableComparison(source, options, deps);
  const progress = every(clock, PROGRESS_MS, () => {
    const { doneCount, slotCount } = comparison;
    if (!options.isJson && slotCount > 0) output.status(`verifying ${options.table}: ${doneCount}/${slotCount} slots`);
  });
  const slots = await comparison.run().finally(() => {
    progress.cancel();
    output.status("");
  });
  const report = summarize(options.table, slots);
  if (options.isJson) output.line(JSON.stringify(report, null, 2));
  else printReport(report, output);
  return report.isVerified;
}
