/** One nightly run. Its seed and the result of each part are stored as soon as they are known, so it can be resumed. */

import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Draw, PARTS } from "./parts.ts";

export interface PartResult {
  readonly hasPassed: boolean;
  /** The commit that the part ran on. It can differ between parts, because a run can be resumed after a fix. */
  readonly commit: string;
  readonly seconds: number;
}

/** Runs make with these arguments, and writes its output to the file. */
export type RunMake = (args: readonly string[], logFile: string) => Promise<PartResult>;

interface Progress extends Draw {
  readonly results: Record<string, PartResult>;
}

const PROGRESS_FILE = "progress.json";

export class NightlyRun {
  readonly #folder: string;
  readonly #progress: Progress;

  private constructor(folder: string, progress: Progress) {
    this.#folder = folder;
    this.#progress = progress;
  }

  /** Deletes the results and logs of the last run in this folder. */
  static begin(folder: string, draw: Draw): NightlyRun {
    rmSync(folder, { recursive: true, force: true });
    mkdirSync(folder, { recursive: true });
    const run = new NightlyRun(folder, { ...draw, results: {} });
    run.#store();
    return run;
  }

  static resume(folder: string): NightlyRun {
    const file = join(folder, PROGRESS_FILE);
    if (!existsSync(file)) throw new Error(`there is no run to resume in ${folder}: leave out RESUME`);
    return new NightlyRun(folder, JSON.parse(readFileSync(file, "utf8")));
  }

  /** Runs each of these parts that has not passed yet, and continues after a failure. Returns whether all have passed. */
  async run(names: readonly string[], make: RunMake): Promise<boolean> {
    const { results } = this.#progress;
    for (const name of names.filter((one) => !results[one]?.hasPassed)) {
      results[name] = await make(PARTS[name]?.(this.#progress) ?? [], this.#logFileOf(name));
      this.#store();
    }
    return names.every((name) => results[name]?.hasPassed);
  }

  /** Returns one line for each part, including the parts that have not run, and a line with the totals. */
  summary(): string[] {
    const { results, seed } = this.#progress;
    const lines = Object.keys(PARTS).map((name) => {
      const result = results[name];
      if (result === undefined) return `NOT RUN  ${name}`;
      const line = `${name} on ${result.commit}, ${result.seconds} s`;
      return result.hasPassed ? `passed   ${line}` : `FAILED   ${line}: see ${this.#logFileOf(name)}`;
    });
    const count = (word: string) => lines.filter((line) => line.startsWith(word)).length;
    const totals = `${count("passed")} passed, ${count("FAILED")} failed, ${count("NOT RUN")} skipped`;
    return [`nightly run with the seed ${seed}`, ...lines, totals];
  }

  #logFileOf(name: string): string {
    return join(this.#folder, `${name}.log`);
  }

  #store(): void {
    const file = join(this.#folder, PROGRESS_FILE);
    writeFileSync(`${file}.next`, JSON.stringify(this.#progress));
    renameSync(`${file}.next`, file);
  }
}
