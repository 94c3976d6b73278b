/**
 * A reporter for vitest that ends a run with all that is needed to understand it, because CI may keep only the end of its output.
 * It prints the processes' logs of the first failures, one line for each failure, and "N passed, N failed, N skipped".
 * A file that cannot be loaded counts as failed. The seed is also printed at the start, in case the run hangs.
 */

import type { Reporter, TestModule } from "vitest/node";

const MAX_LINES = 10;
const MAX_MESSAGE = 1500;
/** Later failures are often consequences of the first ones, so their logs are left out. */
const MAX_LOGS = 2;

interface Failure {
  readonly where: string;
  readonly error: { readonly message: string };
  readonly logs?: string | undefined;
}

export class ClosingLine implements Reporter {
  readonly #seed: number;

  constructor(seed: number) {
    this.#seed = seed;
  }

  onTestRunStart(): void {
    process.stdout.write(`property tests run with TEST_SEED=${this.#seed}\n`);
  }

  onTestRunEnd(modules: readonly TestModule[], unhandledErrors: readonly Failure["error"][]): void {
    const counts = { passed: 0, failed: unhandledErrors.length, skipped: 0, pending: 0 };
    const failures: Failure[] = unhandledErrors.map((error) => ({ where: "outside of a test", error }));
    for (const module of modules) {
      // The error of a failed hook belongs to its suite, whose tests are only marked as skipped.
      const outer = [module, ...module.children.allSuites()].flatMap((suite) => suite.errors());
      counts.failed += outer.length;
      for (const error of outer)
        failures.push({ where: module.relativeModuleId, error, logs: module.meta().processLogs });
      for (const test of module.children.allTests()) {
        const { state, errors = [] } = test.result();
        counts[state]++;
        if (state !== "failed" && state !== "pending") continue;
        const where = `${module.relativeModuleId} > ${test.fullName}`;
        failures.push({ where, error: errors[0] ?? { message: state }, logs: test.meta().processLogs });
      }
    }
    for (const { where, logs } of failures.filter(({ logs }) => logs).slice(0, MAX_LOGS))
      process.stdout.write(`\nLOGS of ${where}\n${logs}\n`);
    const failed = counts.failed + counts.pending;
    if (failed > 0) process.stdout.write(`\nproperty tests ran with TEST_SEED=${this.#seed}`);
    for (const { where, error } of failures.slice(0, MAX_LINES))
      process.stdout.write(`\nFAILED ${where}: ${shorten(error)}`);
    process.stdout.write(`\n${counts.passed} passed, ${failed} failed, ${counts.skipped} skipped\n`);
  }
}

/** Keeps both ends of a long message, because `expect` puts the compared values after the test's own text. */
function shorten({ message }: Failure["error"]): string {
  const line = message.replace(/\s+/g, " ");
  return line.length <= MAX_MESSAGE ? line : `${line.slice(0, MAX_MESSAGE / 2)} […] ${line.slice(-MAX_MESSAGE / 2)}`;
}
