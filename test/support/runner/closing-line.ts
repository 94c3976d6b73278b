/**
 * A reporter for vitest: ends a run with what failed, a short line each, and one plain line, "N passed, N failed, N skipped",
 * which continuous integration and people read whatever the other reporters print, and however little of it is kept. What
 * could not even be collected counts as failed. The seed of property tests is printed first, so that a run that hangs has it too.
 */

import type { Reporter, TestModule } from "vitest/node";

const MAX_LINES = 10;
const MAX_MESSAGE = 1500;

export class ClosingLine implements Reporter {
  readonly #seed: number;

  constructor(seed: number) {
    this.#seed = seed;
  }

  onTestRunStart(): void {
    process.stdout.write(`property tests run with TEST_SEED=${this.#seed}\n`);
  }

  onTestRunEnd(modules: readonly TestModule[], unhandledErrors: readonly { readonly message: string }[]): void {
    const counts = { passed: 0, failed: unhandledErrors.length, skipped: 0, pending: 0 };
    const failures = unhandledErrors.map((error) => `outside of a test: ${shorten(error)}`);
    for (const module of modules) {
      // A suite has the errors of its hooks; its tests are only skipped.
      const outer = [module, ...module.children.allSuites()].flatMap((suite) => suite.errors());
      counts.failed += outer.length;
      for (const error of outer) failures.push(`${module.relativeModuleId}: ${shorten(error)}`);
      for (const test of module.children.allTests()) {
        const { state, errors = [] } = test.result();
        counts[state]++;
        if (state !== "failed" && state !== "pending") continue;
        failures.push(`${module.relativeModuleId} > ${test.fullName}: ${shorten(errors[0] ?? { message: state })}`);
      }
    }
    const failed = counts.failed + counts.pending;
    if (failed > 0) process.stdout.write(`\nproperty tests ran with TEST_SEED=${this.#seed}`);
    for (const failure of failures.slice(0, MAX_LINES)) process.stdout.write(`\nFAILED ${failure}`);
    process.stdout.write(`\n${counts.passed} passed, ${failed} failed, ${counts.skipped} skipped\n`);
  }
}

/** Keeps both ends of a long message, because `expect` puts the compared values after the test's own text. */
function shorten({ message }: { readonly message: string }): string {
  const line = message.replace(/\s+/g, " ");
  return line.length <= MAX_MESSAGE ? line : `${line.slice(0, MAX_MESSAGE / 2)} […] ${line.slice(-MAX_MESSAGE / 2)}`;
}
