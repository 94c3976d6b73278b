/** Collects the violations of a seed, and turns a wait that does not end into one. */

import { delay, SystemClock } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import { waitFor } from "../../support/wait-for.ts";

const clock = new SystemClock({ keepsAlive: true });
const SHOWN_PER_CHECK = 3;

/** Says what is still missing. An error that it throws counts as a problem. */
export type ListProblems = () => Promise<readonly string[]> | readonly string[];

/** The later steps cannot run. The violation is recorded already. */
export class Stuck extends Error {}

export class SeedVerdict {
  /** Each has the stage, the check and what is wrong. */
  readonly violations: string[] = [];
  stage = "start";
  readonly #patienceMs: number;
  readonly #write: (line: string) => void;

  constructor(patienceMs: number, write: (line: string) => void) {
    this.#patienceMs = patienceMs;
    this.#write = write;
  }

  /** Waits until there is no problem, and records a violation if that does not happen. @returns whether it happened. */
  async expect(what: string, listProblems: ListProblems): Promise<boolean> {
    const timeoutMs = this.#patienceMs;
    let problems: readonly string[] = [];
    const look = async () => {
      problems = await Promise.try(listProblems).catch((error: unknown) => [messageOf(error)]);
      return problems.length === 0;
    };
    const timer = new AbortController();
    // The second limit is for a question that is never answered.
    const limit = delay(clock, 2 * timeoutMs, timer.signal).then(() => {
      problems = ["no answer"];
      return false;
    });
    const isMet = await Promise.race([waitFor(look, { timeoutMs }), limit]).catch(() => false);
    timer.abort();
    if (!isMet) this.fail(`no ${what} within ${timeoutMs / 1000} s`, ...problems);
    return isMet;
  }

  /** As `expect`, for what the later steps need. @throws Stuck */
  async demand(what: string, listProblems: ListProblems): Promise<void> {
    if (!(await this.expect(what, listProblems))) throw new Stuck();
  }

  /** Does nothing without problems. */
  fail(check: string, ...problems: readonly string[]): void {
    const more = problems.length > SHOWN_PER_CHECK ? [`and ${problems.length - SHOWN_PER_CHECK} more`] : [];
    for (const problem of [...problems.slice(0, SHOWN_PER_CHECK), ...more]) {
      this.violations.push(`${this.stage}: ${check}: ${problem.trim()}`);
      this.print(`  VIOLATION ${check}: ${problem.trim()}`);
    }
  }

  /** Each line has the time of the processes' logs, and that of the operations. */
  print(text: string): void {
    const seconds = (clock.monotonicMs() / 1000).toFixed(1).padStart(5);
    this.#write(`${new Date().toISOString().slice(11, 23)} ${seconds} s ${text}\n`);
  }
}
