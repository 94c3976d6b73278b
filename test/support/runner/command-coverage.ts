/** A reporter for vitest that fails a complete run of the quick tests if they have not executed every command. */

import type { Reporter, TestModule, Vitest } from "vitest/node";

export class CommandCoverage implements Reporter {
  readonly #quickFileCount: number;
  #isFiltered = false;

  constructor(quickFileCount: number) {
    this.#quickFileCount = quickFileCount;
  }

  onInit({ config }: Vitest): void {
    this.#isFiltered = config.testNamePattern !== undefined;
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    const quick = modules.filter(({ project }) => project.name === "quick");
    if (this.#isFiltered || quick.length < this.#quickFileCount || !quick.every((module) => module.ok())) return;
    const lists = quick.flatMap((module) => (module.state() === "skipped" ? [] : [module.meta().unexecutedCommands]));
    if (lists.includes(undefined)) throw new Error("a test file has not reported the commands that it executed");
    const names = lists.map((list) => new Set(list)).reduce((left, own) => left.intersection(own));
    if (names.size === 0) return;
    process.stdout.write(`\nFAILED no quick test executes these commands: ${[...names].join(" ")}\n`);
    process.exitCode = 1;
  }
}
