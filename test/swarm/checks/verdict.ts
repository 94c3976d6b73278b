/** Collects the violations of a seed. A wait that times out also counts as a violation. */

import { delay, SystemClock } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import { waitFor } from "../../support/wait-for.ts";

const clock = new SystemClock({ keepsAlive: true });
const SHOWN_PER_CHECK = 3;

/** Returns the reasons why a condition is not met yet, or an empty list. A thrown error also counts as a reason. */
export type ListProblems = () => Promise<readonly string[]> | readonly string[];

/** Aborts a seed whose later steps cannot run. The violation has already been recorded when this is thrown. */
export class Stuck extends Error {}

export class SeedVerdict {
  /** The violations so far, each as `<stage>: <check>: <problem>`. */
  readonly violations: string[] = [];
  stage = "start";
  readonly #patienceMs: number;
  readonly #write: (line: string) => void;

  constructor(patienceMs: number, write: (line: string) => void) {
    this.#patienceMs = patienceMs;
    this.#write = write;
  }

  /** Polls until `listProblems` returns an empty list. On a timeout, records a violation and returns false. */
  async expect(what: string, listProblems: ListProblems): Promise<boolean> {
    const timeoutMs = this.#patienceMs;
    let problems: readonly string[] = [];
    const look = async () => {
      problems = await Promise.try(listProblems).catch((error: unknown) => [messageOf(error)]);
      return problems.length === 0;
    };
    const timer = new AbortController();
    // `waitFor` cannot time out while a call of `listProblems` hangs, so a second, longer timeout covers that case.
    const limit = delay(clock, 2 * timeoutMs, timer.signal).then(() => {
      problems = ["no answer"];
      return false;
    });
    const isMet = await Promise.race([waitFor(look, { timeoutMs }), limit]).catch(() => false);
    timer.abort();
    if (!isMet) this.fail(`no ${what} within ${timeoutMs / 1000} s`, ...problems);
    return isMet;
  }

  /** Like `expect`, but for a condition that the later steps depend on. @throws Stuck on a timeout. */
  async demand(what: string, listProblems: ListProblems): Promise<void> {
    if (!(await this.expect(what, listProblems))) throw new Stuck();
  }

  /** Records the first few problems as violations of `check`. Does nothing if there are no problems. */
  fail(check: string, ...problems: readonly string[]): void {
    const more = problems.length > SHOWN_PER_CHECK ? [`and ${problems.length - SHOWN_PER_CHECK} more`] : [];
    for (const problem of [...problems.slice(0, SHOWN_PER_CHECK), ...more]) {
      this.violations.push(`${this.stage}: ${check}: ${problem.trim()}`);
      this.print(`  VIOLATION ${check}: ${problem.trim()}`);
    }
  }

  /**
   * Prints a line with two timestamps: the wall time, as in the processes' logs, and the monotonic time, as in the operations.
   */
  print(text: string): void {
    const seconds = (clock.monotonicMs() / 1000).toFixed(1).padStart(5);
    this.#write(`${new Date().toISOString().slice(11, 23)} ${seconds} s ${text}\n`);
  }
}
